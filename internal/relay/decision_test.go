package relay

import (
	"encoding/binary"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Traffic for replay.
const (
	tls13      = "> H3000 > D250 D250 " // the first request is in flight
	tls12      = "> H3000 > C51 "
	page       = "> 100ms D4000 "
	slowPage   = "> 4s D4000 "
	twoPages   = tls12 + page + page
	threePages = twoPages + page
)

// replay returns the history of a script. ">" is data from the client, and a duration is silence.
// A letter and a size is data from the site: a TLS record of the type Handshake, ChangeCipherSpec or
// application Data, or Plain text.
func replay(t *testing.T, script string) *history {
	var h history
	var now time.Duration
	for word := range strings.FieldsSeq(script) {
		if d, err := time.ParseDuration(word); err == nil {
			now += d
			continue
		}
		if word == ">" {
			h.clientSent(now)
			continue
		}
		replayReply(t, &h, now, word)
	}
	return &h
}

func replayReply(t *testing.T, h *history, now time.Duration, word string) {
	size, err := strconv.ParseUint(word[1:], 10, 16)
	require.NoError(t, err)
	head := []byte("HTTP/")
	types := map[byte]byte{'H': recordHandshake, 'C': recordChangeCipherSpec, 'D': recordApplicationData}
	if recordType, ok := types[word[0]]; ok {
		head = binary.BigEndian.AppendUint16([]byte{recordType, 3, 3}, uint16(size)-recordHeaderSize)
	}
	h.siteSent(now, head, int(size))
}

func TestDecide_LeavesRequestInFlightAlone(t *testing.T) {
	for name, script := range map[string]string{
		"client sent last":           threePages + ">",
		"server hello":               "> H3000",
		"end of a TLS 1.2 handshake": tls12,
		"one ticket":                 "> H3000 > D150",
		"two tickets":                tls13,
		"request between tickets":    "> H3000 > D250 > D250",
		"tickets after hello retry":  "> H99 " + tls13,
		"100 Continue":               "> P25",
		"100 Continue in TLS":        threePages + "> D54",
		"HTTP/2 window update":       threePages + "> D35",
	} {
		t.Run(name, func(t *testing.T) {
			for _, left := range []time.Duration{noDeadline, time.Second, -time.Second} {
				require.Equal(t, actionPass, decide(replay(t, script), 0, left, true))
				require.Equal(t, actionPass, decide(replay(t, script), time.Hour, left, true))
			}
		})
	}
}

// A decisionCase gives the action at the start of a silence, and how long it lasts until the
// tunnel is closed.
type decisionCase struct {
	script    string
	left      time.Duration // at the start of the silence
	meanwhile action
	closesIn  time.Duration
}

func (c decisionCase) run(t *testing.T, soon bool) {
	h := replay(t, c.script)
	after := func(silence time.Duration) action {
		if c.left == noDeadline {
			return decide(h, silence, noDeadline, soon)
		}
		return decide(h, silence, c.left-silence, soon)
	}
	require.Equal(t, c.meanwhile, after(0))
	require.NotEqual(t, actionClose, after(c.closesIn-time.Millisecond))
	require.Equal(t, actionClose, after(c.closesIn))
}

func TestDecide_ClosesSoonOnlyAfterFamiliarResponse(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, c := range map[string]decisionCase{
		"familiar":              {twoPages, noDeadline, actionHold, 2 * s},
		"after TLS 1.3":         {tls13 + "D4000 " + page + page, noDeadline, actionHold, 2 * s},
		"unused":                {"", noDeadline, actionPass, longQuiet},
		"first response":        {tls12 + page, noDeadline, actionPass, longQuiet},
		"first after tickets":   {tls13 + "3s D4000", noDeadline, actionPass, longQuiet},
		"size of the handshake": {"> H3000 > C51 > D3000", noDeadline, actionPass, longQuiet},
		"larger than before":    {twoPages + "> D16000 D16000", noDeadline, actionPass, longQuiet},
		"only headers":          {twoPages + "> D300", noDeadline, actionPass, longQuiet},
		"short pause before":    {twoPages + "> D2000 1600ms D2000 " + page, noDeadline, actionHold, 2400 * ms},
		"long pause before":     {twoPages + "> D2000 4s D2000 " + page, noDeadline, actionPass, longQuiet},
		"long pause long ago": {
			twoPages + "> D2000 4s D2000 " + strings.Repeat(page, 10), noDeadline, actionHold, 2 * s,
		},
		"event stream":             {twoPages + "> D2000 7s D2000", noDeadline, actionPass, 10500 * ms},
		"close to a 5 s timeout":   {twoPages + slowPage, noDeadline, actionHold, 500 * ms},
		"a longer timeout":         {twoPages + "> 9s D4000", noDeadline, actionHold, 2 * s},
		"may be a paused download": {tls12 + page, 30 * s, actionPass, 29500 * ms},
		"deadline comes first":     {tls12 + page, 2 * s, actionHold, 1500 * ms},
	} {
		t.Run(name, func(t *testing.T) { c.run(t, true) })
	}
}

func TestDecide_ClosesAsLateAsDeadlineAllows(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, c := range map[string]decisionCase{
		"idle":                  {threePages, 60 * s, actionPass, 56400 * ms},
		"idle or paused":        {tls12 + page, 60 * s, actionPass, 59500 * ms},
		"busy":                  {threePages, 3 * s, actionHold, 2500 * ms},
		"first response":        {tls13 + "100ms D4000", 3 * s, actionHold, 2500 * ms},
		"slow site":             {tls12 + slowPage + slowPage, 7 * s, actionHold, 500 * ms},
		"slow site before":      {tls12 + slowPage + page, 7 * s, actionHold, 3 * s},
		"download on slow site": {tls12 + slowPage + "> D16000", 7 * s, actionPass, 6500 * ms},
		"hold would time out":   {tls12 + slowPage, 3 * s, actionPass, 2500 * ms},
		"headers, then body":    {twoPages + "> D300 1s D4000", 2 * s, actionHold, 1500 * ms},
		"stream":                {twoPages + "> D100 2s D100", s, actionPass, 3 * s},
		"just before deadline":  {threePages, 2 * shortReview, actionPass, minQuiet},
		"after the deadline":    {threePages, -s, actionHold, minQuiet},
	} {
		t.Run(name, func(t *testing.T) { c.run(t, false) })
	}
}

func TestDecide_HoldsTheLastResponseForAsLongAsItsClientCanWait(t *testing.T) {
	for script, quiet := range map[string]time.Duration{
		tls12 + page:                maxHold,
		tls12 + slowPage:            500 * time.Millisecond,
		tls12 + slowPage + "D16000": maxHold,
	} {
		h := replay(t, script)
		h.final = true
		require.Equal(t, actionHold, decide(h, quiet-1, noDeadline, true), script)
		require.Equal(t, actionClose, decide(h, quiet, noDeadline, true), script)
	}
}
