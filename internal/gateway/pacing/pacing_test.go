package pacing

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPause_FollowsTheSite(t *testing.T) {
	t.Parallel()
	start := time.Unix(1e9, 0)
	type refusal struct{ at, retryAfter, wantUntil time.Duration }
	const s = time.Second
	for name, refusals := range map[string][]refusal{
		"doubles":                      {{0, 0, s}, {2 * s, 0, 4 * s}, {5 * s, 0, 9 * s}},
		"not for requests in flight":   {{0, 0, s}, {s / 2, 0, s}, {0, 0, s}, {2 * s, 0, 4 * s}},
		"starts again after a silence": {{0, 0, s}, {2 * s, 0, 4 * s}, {60 * s, 0, 61 * s}},
		"is extended, never shortened": {{0, 10 * s, 10 * s}, {s, s, 10 * s}, {2 * s, 20 * s, 22 * s}},
		"has a limit":                  {{0, 24 * time.Hour, MaxPause}},
	} {
		var p pause
		for _, r := range refusals {
			p = p.after(RateLimit{At: start.Add(r.at), RetryAfter: r.retryAfter})
			require.Equal(t, r.wantUntil, p.until.Sub(start), name)
		}
	}
	p := pause{until: start, length: maxBackoff, backoff: maxBackoff}
	require.Equal(t, maxBackoff, p.after(RateLimit{At: start.Add(s)}).length)
}

// crawl runs workers for a minute, each holding its turns for a while, and returns the turns by token.
func crawl(t *testing.T, limits Limits, hold time.Duration, workers map[string]int) map[string]int {
	t.Helper()
	p, turns := New(), map[string]int{}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute-time.Nanosecond)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for token, n := range workers {
		for range n {
			wg.Go(func() {
				for ctx.Err() == nil {
					turn, err := p.Acquire(ctx, Request{Site: "shop", Limits: limits, Client: Client{Token: token}}, inAnHour())
					if err != nil {
						return
					}
					mu.Lock()
					turns[token]++
					mu.Unlock()
					<-time.After(hold)
					turn.Release()
				}
			})
		}
	}
	wg.Wait()
	require.Empty(t, p.queues)
	return turns
}

func TestAcquire_SharesTheLimitsFairly(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limits Limits
		hold   time.Duration
	}{
		"rate":        {Limits{Rates: rateOf(6)}, time.Millisecond},
		"concurrency": {Limits{Concurrencies: []Limit[int]{{Max: 6}}}, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			turns := crawl(t, c.limits, c.hold, map[string]int{"greedy": 100, "usual": 8, "modest": 3})
			for token, n := range turns {
				require.InDelta(t, 120, n, 6, "%s of %s", name, token)
			}
			require.InDelta(t, 360, turns["greedy"]+turns["usual"]+turns["modest"], 1, name)
		})
	}
}

func TestAcquire_RemembersTheRateOfAnIdleSite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		require.Equal(t, 6, crawl(t, Limits{Rates: rateOf(0.1)}, 0, map[string]int{"a": 1})["a"])
	})
}

func TestAcquire_AdmitsOneAtATimeAfterAPause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, granted := New(), make(chan *Turn, 3)
		p.Pause("shop", "", RateLimit{At: time.Now(), RetryAfter: 5 * time.Second})
		for range cap(granted) {
			go func() {
				turn, _ := p.Acquire(t.Context(), Request{Site: "shop"}, inAnHour())
				granted <- turn
			}()
		}
		after := func(d time.Duration) int { <-time.After(d); synctest.Wait(); return len(granted) }
		require.Zero(t, after(5*time.Second-time.Nanosecond))
		require.Equal(t, 1, after(time.Second))
		(<-granted).Answer()
		require.Equal(t, 1, after(0))
		require.Equal(t, 2, after(5*time.Second), "a slow response does not keep the site closed")
	})
}

func TestPacer_MakesNewSitesWaitRatherThanForgetAnOldOne(t *testing.T) {
	t.Parallel()
	const room = 10
	for name, row := range map[string]struct {
		limits Limits
		pause  time.Duration
	}{
		"rates":  {limits: Limits{Rates: rateOf(0.01)}},
		"delays": {limits: Limits{Delay: 100 * time.Second}},
		"pauses": {pause: 50 * time.Second}, // which is remembered for as long again
	} {
		synctest.Test(t, func(t *testing.T) {
			p := New()
			p.maxRemembered = room
			start := time.Now()
			for i := range 2 * room {
				site := strconv.Itoa(i)
				turn, err := p.Acquire(t.Context(), Request{Site: site, Limits: row.limits}, inAnHour())
				require.NoError(t, err)
				turn.Release()
				if row.pause > 0 {
					p.Pause(site, "", RateLimit{At: time.Now(), RetryAfter: row.pause})
				}
				require.Equal(t, time.Duration(i/room)*101*time.Second, time.Since(start), "%s: site %d", name, i)
				require.Equal(t, i < room, p.LastFull().IsZero(), name)
			}
			require.LessOrEqual(t, max(len(p.rates.values), len(p.delays.values), len(p.pauses.values)), room)
		})
	}
}

// rateOf returns a site's only rate, or none for 0.
func rateOf(perSecond float64) []Limit[float64] {
	if perSecond == 0 {
		return nil
	}
	return []Limit[float64]{{Max: perSecond}}
}

func inAnHour() time.Time { return time.Now().Add(time.Hour) }

func awaitInTunnel(t *testing.T, p *Pacer, limits Limits) {
	turn, err := p.Acquire(t.Context(), Request{Site: "shop", Limits: limits, Kind: LaterInTunnel}, inAnHour())
	require.NoError(t, err)
	turn.Release()
}

func TestPacer_KeepsRateAndPauseWhileManyOtherSitesHaveTheirs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := New()
		acquire := func(site string) error {
			turn, err := p.Acquire(t.Context(), Request{Site: site, Limits: Limits{Rates: rateOf(0.01)}}, time.Now())
			turn.Release()
			return err
		}
		require.NoError(t, acquire("slow"))
		p.Pause("paused", "", RateLimit{At: time.Now(), RetryAfter: time.Minute})
		for i := range 50_000 {
			require.NoError(t, acquire(strconv.Itoa(i)))
			p.Pause(strconv.Itoa(i), "", RateLimit{At: time.Now(), RetryAfter: MaxPause})
		}
		require.Equal(t, &TimeoutError{RetryAfter: 100 * time.Second}, acquire("slow"))
		require.Equal(t, &TimeoutError{Paused: true, RetryAfter: time.Minute}, acquire("paused"))
	})
}

func TestAcquire_FollowsARaisedRateAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := New()
		start := time.Now()
		awaitInTunnel(t, p, Limits{Rates: rateOf(1.0 / 60)})
		awaitInTunnel(t, p, Limits{Rates: rateOf(0.5)})
		awaitInTunnel(t, p, Limits{Rates: rateOf(0.5)})
		require.Equal(t, 4*time.Second, time.Since(start))
	})
}

func TestBookSend_OfATurnFromBeforeAnEditKeepsTheLowerRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := New()
		acquire := func(rate float64) *Turn {
			request := Request{Site: "shop", Limits: Limits{Rates: rateOf(rate)}}
			turn, err := p.Acquire(t.Context(), request, time.Now().Add(time.Hour))
			require.NoError(t, err)
			t.Cleanup(turn.Release)
			return turn
		}
		connecting := acquire(1)
		acquire(0.1)
		start := time.Now()
		connecting.BookSend()
		acquire(0.1)
		require.Equal(t, 10*time.Second, time.Since(start))
	})
}
