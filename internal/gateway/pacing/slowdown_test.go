package pacing

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// quota is a site that serves so many requests in any window, and then asks for a pause.
type quota struct {
	requests           int
	window, retryAfter time.Duration
}

// crawlQuota sends requests for an hour, each as soon as the pacer allows.
func crawlQuota(t *testing.T, q quota, await func(*testing.T, *Pacer), exit string) (served, refused int) {
	t.Helper()
	p, start := New(), time.Now()
	var times []time.Time
	for time.Since(start) < time.Hour {
		await(t, p)
		if n := len(times); n >= q.requests && time.Since(times[n-q.requests]) < q.window {
			refused++
			p.Pause("shop", exit, time.Now(), q.retryAfter)
		} else {
			times = append(times, time.Now())
			p.Succeed("shop", exit, time.Now())
		}
		<-time.After(time.Millisecond)
	}
	return len(times), refused
}

func TestSlowdown_FindsTheLimitOfASite(t *testing.T) {
	t.Parallel()
	for name, q := range map[string]quota{
		"5 a second":       {5, time.Second, time.Second},
		"no Retry-After":   {5, time.Second, 0},
		"20 a second":      {20, time.Second, 2 * time.Second},
		"30 in 10 seconds": {30, 10 * time.Second, 5 * time.Second},
	} {
		for exit, await := range map[string]func(*testing.T, *Pacer){
			"": func(t *testing.T, p *Pacer) {
				awaitInTunnel(t, p, Limits{})
			},
			"exit": func(_ *testing.T, p *Pacer) {
				for rest := p.Claim("shop", "exit", PlainRequest); rest > 0; rest = p.Claim("shop", "exit", PlainRequest) {
					<-time.After(rest)
				}
			},
		} {
			synctest.Test(t, func(t *testing.T) {
				served, refused := crawlQuota(t, q, await, exit)
				allowed := q.requests * int(time.Hour/q.window)
				t.Logf("%s %s: %d of %d served, %d refused", name, exit, served, allowed, refused)
				require.Greater(t, served, allowed*6/10, name)
				require.Less(t, refused, served/50, name)
			})
		}
	}
}

func TestSlowdown_EndsSoonAfterAStrayRefusal(t *testing.T) {
	t.Parallel()
	var s slowdown
	s = s.after(time.Hour)
	require.Equal(t, firstSpacing, s.at(0))
	require.Zero(t, s.at(12*time.Second))
}

func TestSlowdown_DoesNotGrowWhileTheSiteRefusesEverything(t *testing.T) {
	t.Parallel()
	first := slowdown{}.after(time.Hour)
	require.Equal(t, first, first.after(100*time.Millisecond))
}

func TestSlowdown_HasALimit(t *testing.T) {
	t.Parallel()
	var s slowdown
	for range 20 {
		s = s.after(s.spacing)
	}
	require.Equal(t, maxSpacing, s.at(0))
}

func TestAwaitInTunnel_NeedsNoRoomInTheConcurrency(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, deadline := New(), time.Now().Add(time.Minute)
		limits := Limits{Rates: rateOf(1), Concurrencies: []Limit[int]{{Max: 1}}}
		tunnel, err := p.Acquire(t.Context(), Request{Site: "shop", Limits: limits}, deadline)
		require.NoError(t, err)
		var wg sync.WaitGroup
		wg.Go(func() {
			next, err := p.Acquire(t.Context(), Request{Site: "shop", Limits: limits}, deadline)
			assert.NoError(t, err)
			next.Release()
		})
		synctest.Wait()
		start := time.Now()
		for range 3 {
			awaitInTunnel(t, p, limits)
		}
		require.Equal(t, 3*time.Second, time.Since(start))
		require.True(t, tunnel.Wanted())
		tunnel.Release()
		wg.Wait()
		require.Empty(t, p.queues)
	})
}
