package sitenews

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const site = "shop.example"

// process has a Log and a clock of its own.
type process struct {
	*Log
	now     time.Time
	applied []Fact
}

func newProcess(skew time.Duration) *process {
	p := &process{now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).Add(skew)}
	p.Log = NewLog(Options{
		Now:    func() time.Time { return p.now },
		BanFor: time.Hour,
		Apply:  func(f Fact) { p.applied = append(p.applied, f) },
	})
	return p
}

func (p *process) all() []Told {
	told, _ := p.Tell(0, math.MaxInt)
	return told
}

func TestLog_KeepsTheFirstTimeOfAFactOnItsOwnClock(t *testing.T) {
	origin := newProcess(24 * time.Hour)
	peer := newProcess(0)
	pause := NewFact(Pause, site, "", origin.now, time.Minute+time.Microsecond)
	origin.Note(pause)
	origin.now = origin.now.Add(10 * time.Second)
	want := peer.now.Add(-10 * time.Second)

	for range 3 { // each repeat has spent longer in transit
		peer.Hear(origin.all())
		origin.Hear(peer.all())
		peer.now = peer.now.Add(time.Second)
	}
	require.Equal(t, []Fact{{Event: pause.Event, At: want}}, peer.applied)
	require.Empty(t, origin.applied)
	require.Equal(t, want, peer.Note(NewFact(Pause, site, "", pause.At, time.Minute)), "Temporal's copy")
}

// Temporal keeps no length of a lift, and a peer may have shortened that of a ban.
func TestLog_KnowsABanOrALiftWhateverItsLength(t *testing.T) {
	for _, kind := range []Kind{Ban, Lift} {
		p := newProcess(0)
		p.Note(NewFact(kind, site, "203.0.113.7", p.now, time.Minute))
		p.Note(NewFact(kind, site, "203.0.113.7", p.now, time.Hour))
		require.Len(t, p.all(), 1, kind)
	}
}

func TestLog_NilIgnoresWhatItHears(t *testing.T) {
	origin := newProcess(0)
	origin.Note(NewFact(Pause, site, "", origin.now, time.Minute))
	var none *Log
	none.Hear(origin.all())
	require.True(t, none.IsEmpty())
}

func TestLog_AppliesEndsFirst(t *testing.T) {
	origin := newProcess(0)
	for _, kind := range []Kind{Pause, Ban, Unpause, Lift} {
		origin.Note(NewFact(kind, site, "203.0.113.7", origin.now, time.Minute))
	}
	peer := newProcess(0)
	peer.Hear(origin.all())
	var kinds []Kind
	for _, f := range peer.applied {
		kinds = append(kinds, f.Kind)
	}
	require.Equal(t, []Kind{Unpause, Lift, Pause, Ban}, kinds)
}

func TestLog_SkipsNonsense(t *testing.T) {
	valid := Told{Event: Event{Kind: Ban, Domain: site, Exit: "static-0a", Length: time.Hour}}
	var told []Told
	for i, damage := range []func(*Told){
		func(t *Told) { t.Kind = "of a later release" },
		func(t *Told) { t.Domain = "" },
		func(t *Told) { t.Domain = "com" },
		func(t *Told) { t.Domain = "SHOP.example" },
		func(t *Told) { t.Domain = strings.Repeat("a.", 200) + site },
		func(t *Told) { t.Exit = "" },
		func(t *Told) { t.Exit = "a\x1b[2Jb" },
		func(t *Told) { t.Exit = "session@1" },
		func(t *Told) { t.Exit = strings.Repeat("a", maxExitBytes+1) },
		func(t *Told) { t.Length = math.MinInt64 },
		func(t *Told) { t.Age = -time.Hour },
		func(t *Told) { t.Age = math.MaxInt64 },
	} {
		damaged := valid
		damaged.Stamp = int64(i + 1)
		damage(&damaged)
		told = append(told, damaged)
	}
	endless := valid
	endless.Length = math.MaxInt64
	p := newProcess(0)
	p.Hear(append(told, endless))
	require.Len(t, p.applied, 1)
	require.Equal(t, p.now.Add(time.Hour), p.applied[0].End())
	require.Len(t, p.all(), 1)
}

func TestLog_ForgetsWhatIsOver(t *testing.T) {
	p := newProcess(0)
	p.Note(NewFact(Unpause, site, "", p.now, 0))
	p.Note(NewFact(Lift, site, "203.0.113.7", p.now, time.Hour))
	for _, want := range []int{2, 1, 1, 0} {
		p.now = p.now.Add(16 * time.Minute)
		require.Len(t, p.all(), want)
	}
	require.True(t, p.IsEmpty())
	require.Empty(t, p.times)
}

func TestLog_TellsEachFactOnceInParts(t *testing.T) {
	p := newProcess(0)
	for i := range 5 {
		p.Note(NewFact(Pause, fmt.Sprint("shop", i, ".example"), "", p.now, 0))
	}
	var got []Told
	var position Position
	for _, want := range []int{2, 2, 1, 0} {
		var part []Told
		part, position = p.Tell(position, 2)
		require.Len(t, part, want)
		got = append(got, part...)
	}
	require.Equal(t, p.all(), got)
	beyond, _ := p.Tell(math.MaxUint64, 2)
	require.Empty(t, beyond)
}

func TestLog_WhenFullDropsABanBeforeItsLiftAndDoesNotTakeItBack(t *testing.T) {
	p := newProcess(0)
	ban := NewFact(Ban, site, "203.0.113.7", p.now.Add(-time.Minute), time.Hour)
	p.Note(NewFact(Lift, site, "203.0.113.7", p.now, time.Hour))
	for i := range maxFacts {
		p.Note(NewFact(Pause, site, "", p.now.Add(-time.Duration(i+1)), 0))
		p.Note(ban)
	}
	p.Hear([]Told{{Event: ban.Event, Age: time.Minute}})

	counts := map[Kind]int{}
	for _, told := range p.all() {
		counts[told.Kind]++
	}
	require.Equal(t, 1, counts[Lift])
	require.Zero(t, counts[Ban])
	require.Less(t, counts[Pause], maxFacts)
	require.Len(t, p.times, counts[Pause]+1)
}
