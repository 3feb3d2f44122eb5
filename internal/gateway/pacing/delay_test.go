package pacing

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func forHost(host string, delay time.Duration, rate float64) Request {
	return Request{Site: "shop", Limits: Limits{Rates: rateOf(rate), Delay: delay, DelayScope: host}}
}

// startTimes queues the requests in their order, and returns the second in which each starts.
func startTimes(t *testing.T, p *Pacer, requests ...Request) []float64 {
	t.Helper()
	begin := time.Now()
	starts := make([]float64, len(requests))
	var wg sync.WaitGroup
	for i, r := range requests {
		wg.Go(func() {
			turn, err := p.Acquire(t.Context(), r, inAnHour())
			assert.NoError(t, err)
			starts[i] = time.Since(begin).Seconds()
			turn.Release()
		})
		synctest.Wait()
	}
	wg.Wait()
	return starts
}

func TestDelay_AppliesByHostBesideTheSitesRate(t *testing.T) {
	t.Parallel()
	www := forHost("www", 10*time.Second, 1)
	cdn := forHost("cdn", 0, 1)
	quick := forHost("www", time.Second, 0.25)
	as := func(kind Kind) Request {
		r := forHost("www", 2*time.Second, 0)
		r.Kind = kind
		return r
	}
	for name, c := range map[string]struct {
		requests []Request
		want     []float64
	}{
		"the delay is slower": {[]Request{www, www, www}, []float64{0, 10, 20}},
		"the rate is slower":  {[]Request{quick, quick, quick}, []float64{0, 4, 8}},
		"another host passes": {[]Request{www, www, cdn, cdn, www}, []float64{0, 10, 1, 2, 20}},
		"each host has its own": {
			[]Request{www, www, forHost("img", 3*time.Second, 1), forHost("img", 3*time.Second, 1)},
			[]float64{0, 10, 1, 4},
		},
		"a tunnel and its first request count once": {
			[]Request{as(NewTunnel), as(FirstInTunnel), as(LaterInTunnel), as(NewTunnel)}, []float64{0, 0, 2, 4},
		},
		"tunnels that were opened in advance": {[]Request{as(FirstInTunnel), as(FirstInTunnel)}, []float64{0, 2}},
	} {
		synctest.Test(t, func(t *testing.T) {
			require.Equal(t, c.want, startTimes(t, New(), c.requests...), name)
		})
	}
}

func TestDelay_HostKeepsItsPlaceBesideABusyOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		www := forHost("www", 2500*time.Millisecond, 1)
		requests := append([]Request{www, www}, slices.Repeat([]Request{forHost("cdn", 0, 1)}, 10)...)
		require.Equal(t, []float64{0, 3, 1, 2, 4}, startTimes(t, New(), requests...)[:5])
	})
}

func TestDelay_CountsBorrowedStartsButNotCancelledOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := New()
		r := forHost("www", 5*time.Second, 0)
		turn, err := p.Acquire(t.Context(), r, inAnHour())
		require.NoError(t, err)
		turn.Cancel()

		r.Kind = LaterInTunnel
		require.True(t, p.TryInTunnel(r))
		require.False(t, p.TryInTunnel(r))
		p.Borrow(r)
		require.Equal(t, []float64{10}, startTimes(t, p, r))
	})
}

func TestDelay_RetryAfterIsKnownForATurnThatTimesOutAsItIsDue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := New()
		www := forHost("www", 10*time.Second, 0)
		startTimes(t, p, www)
		turn, _ := p.enqueue(www, time.Now().Add(10*time.Second))
		defer turn.Cancel()
		turn.queue.timer.Stop() // so that the timeout comes first
		<-time.After(10 * time.Second)
		require.Equal(t, &TimeoutError{RetryAfter: time.Second}, turn.timeoutError())
	})
}

func TestDelay_RetryAfterCountsTheTurnsOfTheSameHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := New()
		www := forHost("www", 10*time.Second, 0)
		img := forHost("img", time.Minute, 0)
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { startTimes(t, p, www, www, www, img, img) })
		<-time.After(time.Second)
		_, err := p.Acquire(t.Context(), www, time.Now().Add(time.Second))
		require.Equal(t, &TimeoutError{RetryAfter: 28 * time.Second}, err)
	})
}
