package admission

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

func TestSlowdown_FindsAnyLimitWithLateRetries(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates long crawls")
	}
	t.Parallel()
	for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		for _, gap := range []time.Duration{2 * time.Second, 10 * time.Second, time.Minute} {
			for kind, limit := range map[string]func(int) bool{
				"no burst": limitReq(gap, 0), "burst of 10": limitReq(gap, 10),
				"window of 10": perWindow(gap, 10), "window of 60": perWindow(gap, 60),
			} {
				simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
					settled := crawl{workers: 16, pages: 2000}.run(f, server{refuses: limit, status: status})[500:]
					allowed := float64(time.Since(settled[0].at) / gap)
					sent := float64(len(settled))
					served := sent - float64(countRefused(settled))

					name := fmt.Sprintf("%d, one in %s, %s", status, gap, kind)
					t.Logf("%s: %.3f refused, %.2f used", name, 1-served/sent, served/allowed)
					assert.Less(t, 1-served/sent, 0.1, name)
					assert.GreaterOrEqual(t, served/allowed, 0.7, name)
				})
			}
		}
	}
}

func TestSlowdown_FindsALimitThatTheSiteHasLowered(t *testing.T) {
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		crawl{pages: 300}.run(f, server{refuses: limitReq(2*time.Second, 0)})

		settled := crawl{pages: 500}.run(f, server{refuses: limitReq(10*time.Second, 0)})[150:]
		require.Less(t, countRefused(settled), len(settled)/10)
	})
}

func TestSlowdown_IsNeverGivenUpAfterA429(t *testing.T) {
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		start := time.Now()
		crawl{pages: 101}.run(f, server{refuses: func(page int) bool { return page%5 == 0 }, status: 429})
		demanded := f.Slowdowns()[shop][""]
		require.Greater(t, demanded.Spacing, 20*time.Second)
		require.Equal(t, 429, demanded.Status)
		require.WithinDuration(t, start, demanded.Since, time.Minute)

		log := crawl{pages: 100}.run(f, server{refuses: func(page int) bool { return page%5 == 1 }})
		for i := 2; i < len(log); i++ {
			require.Greater(t, log[i].at.Sub(log[i-1].at), demanded.Spacing*9/10, "among 503s")
		}
	})
}

func TestSlowdown_CountsARepeatedURLOnce(t *testing.T) {
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		for range 50 {
			crawl{pages: 8}.run(f, server{refuses: func(page int) bool { return page == 0 }, status: 429})
		}
		require.Empty(t, f.Slowdowns())
	})
}

func TestPause_DoublesThroughAnOutage(t *testing.T) {
	for _, c := range []crawl{{}, {workers: 16}, {workers: 16, inTunnel: true}} {
		simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
			c.pages = 4
			log := c.run(f, server{refuses: func(int) bool { return true }})
			for i := range len(log) - 1 {
				require.GreaterOrEqual(t, log[i+1].at.Sub(log[i].at), min(time.Second<<i, 5*time.Minute))
			}
			require.LessOrEqual(t, f.Slowdowns()[shop][""].Spacing, 2*time.Second)
		})
	}
}

func TestSlowdown_EndsWithoutASuccessThatTheGatewaySees(t *testing.T) {
	for _, pagesInTunnels := range []int{0, 500} {
		simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
			crawl{pages: 100, inTunnel: true}.run(f, server{refuses: limitReq(10*time.Second, 0)})
			require.Greater(t, f.Slowdowns()[shop][""].Spacing, 5*time.Second)

			end := time.After(45 * time.Minute)
			if pagesInTunnels > 0 {
				crawl{pages: pagesInTunnels, inTunnel: true}.run(f, server{})
			}
			select {
			case <-end:
				t.Fatal("the crawl has stayed slow")
			default:
				<-end
			}
			require.Empty(t, f.SavePauses().Pauses)
		})
	}
}

func TestSlowdown_OfAPeerEndsThoughItKeepsSharingErrors(t *testing.T) {
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		const interval, pause = 17 * time.Second, 4 * time.Second // a peer's third tries, if one page in ten is broken
		peer := time.NewTicker(interval + time.Microsecond)
		go func() {
			for {
				select {
				case now := <-peer.C:
					f.takeRateLimit(feedback.RateLimit{Domain: shop, At: now, RetryAfter: pause, Relayed: true})
				case <-t.Context().Done():
					return
				}
			}
		}()
		log := crawl{pages: 2000}.run(f, server{})
		require.Less(t, time.Since(log[0].at), 4*2000*time.Second)
	})
}

func TestSlowdown_CountsOnlyItsOwnClientsReportsAsOverload(t *testing.T) {
	for _, relayed := range []bool{false, true} {
		simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
			for range 20 {
				crawl{pages: 4, inTunnel: true}.run(f, server{})
				f.takeRateLimit(feedback.RateLimit{Domain: shop, At: time.Now(), Relayed: relayed})
			}
			require.Equal(t, relayed, f.SavePauses().Pauses[0].RecentSeries == 0)
		})
	}
}

func TestSlowdown_OfAnOverloadedSiteIsKeptFromRunToRun(t *testing.T) {
	for _, inTunnel := range []bool{false, true} {
		simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
			const runs, pages = 30, 20
			overloaded := server{refuses: byChance(0.3, rand.New(rand.NewPCG(1, 0)))}
			start := time.Now()
			for range runs {
				crawl{pages: pages, inTunnel: inTunnel}.run(f, overloaded)
				stored, err := json.Marshal(f.SavePauses())
				require.NoError(t, err)
				f.pacer.ForgetPause(shop, "")
				var saved SavedPauses
				require.NoError(t, json.Unmarshal(stored, &saved))
				f.RestorePauses(saved)
				again, err := json.Marshal(f.SavePauses())
				require.NoError(t, err)
				require.JSONEq(t, string(stored), string(again))
			}
			require.Greater(t, time.Since(start)/(runs*pages), 9*time.Second)
			require.Greater(t, f.SavePauses().Pauses[0].RecentSeries, 9.0, "of more than the last run")
		})
	}
}

func TestSlowdown_SurvivesARestartAndAnEdit(t *testing.T) {
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		crawl{pages: 100}.run(f, server{refuses: limitReq(10*time.Second, 0)})
		crawl{pages: 40}.run(f, server{})
		before := f.Slowdowns()
		require.Equal(t, 503, before[shop][""].Status)

		saved := f.SavePauses()
		f.pacer.ForgetPause(shop, "")
		f.RestorePauses(saved)
		f.setRules(`[{match: "*", rate: 1, concurrency: 4}]`)
		require.Equal(t, before, f.Slowdowns())

		require.Equal(t, pacing.Lifted{Spacing: before[shop][""].Spacing}, f.Site(shop, shop).Unpause())
		require.Empty(t, f.Slowdowns())
	})
}

func TestSlowdowns_CompareWithTheCrawlDelayOfTheRefusedHost(t *testing.T) {
	simulate(t, `[{match: "*", rate: 1, robots: obey, backoff: exit}]`, func(t *testing.T, f *fixture) {
		delays := map[string]time.Duration{"www." + shop: 10 * time.Second}
		f.opts.CrawlDelay = func(host string) time.Duration { return delays[host] }
		f.pause("www." + shop)
		require.Equal(t, 10*time.Second, f.Slowdowns()[shop][exitID].Usual)
		require.Equal(t, pacing.Lifted{Exits: 1, SlowedExits: 1}, f.Site(shop, shop).Unpause())
	})
}

func TestSlowdown_OfAnEarlierReleaseOpensAndRecovers(t *testing.T) {
	// The longest that release 0.6.0 stores, as of the start of simulated time.
	const stored = `{"pauses":[{"site":"shop.invalid","until":"2000-01-01T00:00:04Z","length":4000000000,
		"backoff":4000000000,"spacing":80000000000,"halfLife":12000000000000}]}`
	simulate(t, ruleOfInit, func(t *testing.T, f *fixture) {
		var saved SavedPauses
		require.NoError(t, json.Unmarshal([]byte(stored), &saved))
		f.RestorePauses(saved)
		start := time.Now()

		log := crawl{pages: 300}.run(f, server{})
		require.Equal(t, 4*time.Second, log[0].at.Sub(start))
		require.Equal(t, 80*time.Second, log[1].at.Sub(log[0].at))
		require.Less(t, fullRateAt(log).Sub(start), 90*time.Minute)
	})
}
