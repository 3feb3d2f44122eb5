package feedback_test

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

const bannedExit = "203.0.113.7"

// peerGroup is Boxes whose clocks differ, and advance together.
type peerGroup []*fixture

func newPeers(skews ...time.Duration) (g peerGroup) {
	for _, skew := range skews {
		f := newFixture()
		f.now = f.now.Add(skew)
		f.News()
		g = append(g, f)
	}
	return g
}

func (g peerGroup) advance(d time.Duration) {
	for _, f := range g {
		f.set(func() { f.now = f.now.Add(d) })
	}
}

// tell passes all that one Store knows to another, in 100 ms.
func (g peerGroup) tell(from, to *fixture) {
	told, _ := from.News().Tell(0, math.MaxInt)
	g.advance(100 * time.Millisecond)
	to.News().Hear(told)
}

func (f *fixture) isBanned() bool { return f.For("www.example.com")(bannedExit) }

func (f *fixture) liftAll(t *testing.T) {
	t.Helper()
	_, err := f.Lift(t.Context(), f.List().Items)
	require.NoError(t, err)
}

func TestPeers_KeepTheOrderOfBansAndLiftsWhateverTheirClocks(t *testing.T) {
	t.Parallel()
	for _, skew := range []time.Duration{0, 3 * time.Hour, -3 * time.Hour} {
		g := newPeers(0, skew, -skew, 0)
		a, b, cutOff, late := g[0], g[1], g[2], g[3]
		a.BanStatic(bannedExit, "example.com")
		g.tell(a, b)
		g.tell(b, cutOff)
		require.True(t, cutOff.isBanned())
		require.WithinDuration(t, b.Now().Add(time.Hour), b.List().Items[0].Until, time.Second)

		g.advance(time.Second)
		b.liftAll(t)
		g.tell(b, a)
		g.tell(cutOff, a)
		require.False(t, a.isBanned())
		g.tell(a, cutOff)
		require.False(t, cutOff.isBanned())

		a.BanStatic(bannedExit, "example.com")
		g.tell(a, b)
		g.tell(b, late)
		g.tell(cutOff, late)
		require.True(t, b.isBanned())
		require.True(t, late.isBanned())
	}
}

func TestPeers_DoNotBringBackALiftedBanFromTheirDisks(t *testing.T) {
	t.Parallel()
	g := newPeers(0, time.Hour, 0)
	a, restarted, fresh := g[0], g[1], g[2]
	until := a.BanStatic(bannedExit, "example.com")
	g.advance(time.Minute)
	a.liftAll(t)
	g.advance(time.Minute)
	restarted.Restore([]v1.Ban{{Domain: "example.com", Exit: bannedExit, Until: until.Add(time.Hour)}})

	g.tell(restarted, fresh)
	require.True(t, fresh.isBanned(), "neither knows of the lift")
	g.tell(restarted, a)
	require.False(t, a.isBanned())
	g.tell(a, restarted)
	require.False(t, restarted.isBanned())
}

func TestPeers_PassOnALiftFromTemporal(t *testing.T) {
	t.Parallel()
	g := newPeers(0, 0)
	a, fresh := g[0], g[1]
	a.BanStatic(bannedExit, "example.com")
	g.advance(time.Minute)
	a.bans.Lifts = map[string]map[string]int64{"example.com": {bannedExit: a.Now().UnixNano()}}
	a.Load(t.Context())
	g.tell(a, fresh)
	require.False(t, fresh.isBanned())
}

func TestPeers_LiftHidesNoBanThatTheWorkflowHasRenewed(t *testing.T) {
	t.Parallel()
	g := newPeers(0, 0)
	a, b := g[0], g[1]
	until := a.BanStatic(bannedExit, "example.com")
	a.liftAll(t)
	g.tell(a, b)
	stored := func() map[string]map[string]int64 {
		return map[string]map[string]int64{"example.com": {bannedExit: until.Unix()}}
	}
	b.bans = feedbackmsg.Snapshot{Bans: stored()}
	b.Load(t.Context())
	require.False(t, b.isBanned(), "the workflow has not seen the lift")

	b.bans = feedbackmsg.Snapshot{
		Bans: stored(), Lifts: map[string]map[string]int64{"example.com": {bannedExit: epoch.UnixNano()}},
	}
	b.Load(t.Context())
	require.True(t, b.isBanned())
}

func TestPeers_AndTemporalDeliverARateLimitWithOneTime(t *testing.T) {
	t.Parallel()
	for _, temporalIsFirst := range []bool{false, true} {
		g := newPeers(time.Minute, 0)
		a, b := g[0], g[1]
		times := map[int64]bool{}
		b.OnRateLimit(func(l feedback.RateLimit) { times[l.At.UnixNano()] = true })
		a.TakeRateLimit(feedback.RateLimit{Domain: "example.com", At: a.Now()})
		a.start(t, false)()
		b.bans.Bans = map[string]map[string]int64{"example.com": {a.batches[0].Bans[0].Key: math.MaxInt64}}
		if temporalIsFirst {
			b.Load(t.Context())
		}
		for range 2 {
			g.advance(5 * time.Second)
			g.tell(a, b)
			b.Load(t.Context())
		}
		require.Len(t, times, 1, "a second time would double the backoff")
		b.start(t, false)()
		require.Empty(t, b.batches, "only the process that saw it tells Temporal")
	}
}
