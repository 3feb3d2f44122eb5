package balancer

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

func TestBackoff_GrowsUntilStable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b backoff
		for i, seconds := range []time.Duration{2, 4, 8, 16, 32, 64, 120, 120} {
			assert.Equal(t, i > 0, b.start())
			advance(seconds*time.Second - 1)
			assert.False(t, b.due())
			advance(1)
			assert.True(t, b.due())
		}
		advance(maxBackoff + 1)
		assert.False(t, b.start())
		assert.Equal(t, minBackoff, b.delay)
	})
}

func TestSessions_AreNotEvictedByAnotherToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newSessionTable(10, time.Minute)
		add := func(token string, from, to uint64) {
			for id := from; id < to; id++ {
				table.use(sessionKey{token, id})
			}
		}
		held := func(token string) int { return table.byToken[token].Len() }
		add("first", 0, 8)
		add("flood", 0, 1000)
		assert.Equal(t, []int{8, 5}, []int{held("first"), held("flood")}, "the latecomer gets its share, at no one's cost")
		assert.Nil(t, table.peek(sessionKey{"flood", 994}))
		assert.NotNil(t, table.peek(sessionKey{"flood", 995}))
		add("first", 8, 9)
		assert.Equal(t, []int{5, 5}, []int{held("first"), held("flood")}, "the excess is given back")
		for token := range 8 {
			add(fmt.Sprint(token), 0, 100)
		}
		assert.Equal(t, 2*10+2, table.count, "the last two tokens have one id each")
		advance(time.Minute)
		table.expire()
		assert.Zero(t, table.count)
		assert.Empty(t, table.byToken)
	})
}

func TestSiteHealth_IsBounded(t *testing.T) {
	h, failure := newSiteHealth(), suspect{Candidate: newCandidate()}
	for i := range maxTroubles {
		d := DestinationOf(target.Target{Host: fmt.Sprintf("site%d.invalid", i), Port: 443}, false)
		h.addSuspect(d, failure)
		h.strike(d, failure)
	}
	assert.Equal(t, maxTroubles, h.troubles.Len())
	assert.Equal(t, 2*maxSites, h.scopes.Len())
	h.resize(minSites)
	assert.Equal(t, 2*minSites, h.scopes.Len())
	d := DestinationOf(target.Target{Host: site, Port: 443}, false)
	for range 2 * maxSuspects {
		h.addSuspect(d, suspect{Candidate: newCandidate()})
	}
	assert.Len(t, h.recordSuccess(d, failure.Candidate, proof{connects: true}), maxSuspects)
}

func TestSelection_ExaminesFewOfManyUpstreams(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: works on a large data set")
	}
	lines := make([]string, 10_000)
	for i := range lines {
		lines[i] = fmt.Sprintf("http://user%d:password@127.0.0.1:1", i)
	}
	path := filepath.Join(t.TempDir(), "upstreams.txt")
	require.NoError(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	log := slog.New(slog.DiscardHandler)
	list, err := proxylist.Open(path, proxylist.Options{Logger: log})
	require.NoError(t, err)
	bans := feedback.New(nil, feedback.Options{Logger: log, Clock: fleetview.SystemClock{}})
	b := New(Options{List: list, Bans: bans}, Limits{MaxSessions: 10})
	noRest := func(string) time.Duration { return 0 }
	first := b.Begin(Query{Grant: access.Everything(), Rest: noRest})
	_, err = first.Next()
	require.NoError(t, err)
	candidates := first.group.candidates
	require.Len(t, candidates, len(lines))

	// A new sticky id scans the hashes, and examines only those that beat the best so far.
	for session, most := range map[string]int{"": 1, "cart": 30} {
		r := b.Begin(Query{Grant: first.Grant, Session: session, Rest: noRest})
		_, err := r.Next()
		require.NoError(t, err)
		assert.Same(t, &candidates[0], &r.group.candidates[0], "the group is filled once")
		examined := 0
		require.NotNil(t, b.choose(r, func(*Candidate) bool { examined++; return true }))
		assert.LessOrEqual(t, examined, most, session)
	}
}

func TestSiteHealth_IgnoresSilenceWhereNoAnswerIsDue(t *testing.T) {
	for name, c := range map[string]struct {
		port uint16
		sent int64
	}{"control": {443, 1}, "another port": {25, 1}, "nothing sent": {443, 0}} {
		b := New(Options{}, Limits{})
		d := DestinationOf(target.Target{Host: site, Port: c.port}, false)
		b.Begin(Query{Destination: d}).TunnelEnded(newCandidate(), c.sent, 0)
		assert.Equal(t, name == "control", len(b.health.state(d.scopes[0]).suspects) > 0, name)
	}
}

func newCandidate() *Candidate {
	return &Candidate{proxyHealth: &proxyHealth{Proxy: new(upstream.Proxy)}}
}

const site = "shop.invalid"

func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}
