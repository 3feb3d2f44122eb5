package gateway

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

// reporter is a crawler with one worker, whose responses the gateway does not see.
var reporter = middleware.with(1)

func TestSlowdown_FindsALimitThatTheSiteHasLowered(t *testing.T) {
	t.Parallel()
	simulateCrawls(t, script, 1, func(t *testing.T, l *scoreLab) {
		l.logOf(script.of(300), server{refuses: limitReq(2*time.Second, 0)})

		settled := l.logOf(script.of(500), server{refuses: limitReq(10*time.Second, 0)})[150:]
		require.Less(t, countRefused(settled), len(settled)/10)
	})
}

func TestSlowdown_IsNeverGivenUpAfterA429(t *testing.T) {
	t.Parallel()
	simulateCrawls(t, script, 1, func(t *testing.T, l *scoreLab) {
		start := time.Now()
		l.logOf(script.of(101), server{refuses: func(page int) bool { return page%5 == 0 }, status: 429})
		demanded := l.admission.Slowdowns()[site][""]
		require.Greater(t, demanded.Spacing, 20*time.Second)
		require.Equal(t, 429, demanded.Status)
		require.WithinDuration(t, start, demanded.Since, time.Minute)

		log := l.logOf(script.of(100), server{refuses: func(page int) bool { return page%5 == 1 }})
		for i := 2; i < len(log); i++ {
			require.Greater(t, log[i].at.Sub(log[i-1].at), demanded.Spacing*9/10, "among 503s")
		}
	})
}

func TestSlowdown_CountsARepeatedURLOnce(t *testing.T) {
	t.Parallel()
	simulateCrawls(t, script, 1, func(t *testing.T, l *scoreLab) {
		for range 50 {
			l.logOf(script.of(8), server{refuses: func(page int) bool { return page == 0 }, status: 429})
		}
		require.Empty(t, l.admission.Slowdowns())
	})
}

func TestPause_DoublesThroughAnOutage(t *testing.T) {
	t.Parallel()
	for _, c := range []crawl{script, scrapy.with(16), middleware.with(16)} {
		simulateCrawls(t, c, 1, func(t *testing.T, l *scoreLab) {
			c.pages = 4
			log := l.logOf(c, server{refuses: func(int) bool { return true }})
			for i := range len(log) - 1 {
				require.GreaterOrEqual(t, log[i+1].at.Sub(log[i].at), min(time.Second<<i, c.longestErrorPause()))
			}
			require.LessOrEqual(t, l.admission.Slowdowns()[site][""].Spacing, 2*time.Second)
		})
	}
}

func TestSlowdown_EndsWithoutASuccessThatTheGatewaySees(t *testing.T) {
	t.Parallel()
	for _, pagesInTunnels := range []int{0, 500} {
		simulateCrawls(t, reporter, 1, func(t *testing.T, l *scoreLab) {
			l.logOf(reporter.of(100), server{refuses: limitReq(10*time.Second, 0)})
			require.Greater(t, l.admission.Slowdowns()[site][""].Spacing, 5*time.Second)

			end := time.After(45 * time.Minute)
			if pagesInTunnels > 0 {
				l.logOf(reporter.of(pagesInTunnels), server{})
			}
			select {
			case <-end:
				t.Fatal("the crawl has stayed slow")
			default:
				<-end
			}
			require.Empty(t, l.admission.SavePauses().Pauses)
		})
	}
}

func TestSlowdown_OfAPeerEndsThoughItKeepsSharingErrors(t *testing.T) {
	t.Parallel()
	simulateCrawls(t, script, 1, func(t *testing.T, l *scoreLab) {
		const interval, pause = 17 * time.Second, 4 * time.Second // a peer's third tries, if one page in ten is broken
		peer := time.NewTicker(interval + time.Microsecond)
		go func() {
			for {
				select {
				case now := <-peer.C:
					l.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: site, At: now, RetryAfter: pause, Relayed: true})
				case <-t.Context().Done():
					return
				}
			}
		}()
		log := l.logOf(script.of(2000), server{})
		require.Less(t, time.Since(log[0].at), 4*2000*time.Second)
	})
}

func TestSlowdown_CountsOnlyItsOwnClientsReportsAsOverload(t *testing.T) {
	t.Parallel()
	for _, relayed := range []bool{false, true} {
		simulateCrawls(t, reporter, 1, func(t *testing.T, l *scoreLab) {
			for range 20 {
				l.logOf(reporter.of(4), server{})
				l.opts.Bans.TakeRateLimit(feedback.RateLimit{Domain: site, At: time.Now(), Relayed: relayed})
			}
			require.Equal(t, relayed, l.admission.SavePauses().Pauses[0].RecentSeries == 0)
		})
	}
}

func TestSlowdown_OfAnOverloadedSiteIsKeptFromRunToRun(t *testing.T) {
	t.Parallel()
	for _, c := range []crawl{script, reporter} {
		simulateCrawls(t, c, 1, func(t *testing.T, l *scoreLab) {
			const runs, pages = 30, 20
			overloaded := server{refuses: byChance(0.3, rand.New(rand.NewPCG(1, 0)))}
			start := time.Now()
			for range runs {
				l.logOf(c.of(pages), overloaded)
				stored, err := json.Marshal(l.admission.SavePauses())
				require.NoError(t, err)
				l.restart()
				var saved admission.SavedPauses
				require.NoError(t, json.Unmarshal(stored, &saved))
				l.admission.RestorePauses(saved)
				again, err := json.Marshal(l.admission.SavePauses())
				require.NoError(t, err)
				require.JSONEq(t, string(stored), string(again))
			}
			require.Greater(t, time.Since(start)/(runs*pages), 9*time.Second)
			require.Greater(t, l.admission.SavePauses().Pauses[0].RecentSeries, 9.0, "of more than the last run")
		})
	}
}

func TestSlowdown_SurvivesARestartAndAnEdit(t *testing.T) {
	t.Parallel()
	simulateCrawls(t, script, 1, func(t *testing.T, l *scoreLab) {
		l.logOf(script.of(100), server{refuses: limitReq(10*time.Second, 0)})
		l.logOf(script.of(40), server{})
		before := l.admission.Slowdowns()
		require.Equal(t, 503, before[site][""].Status)

		saved := l.admission.SavePauses()
		l.restart()
		l.admission.RestorePauses(saved)
		l.useSites(`[{match: "*", rate: 1, concurrency: 4}]`)
		l.Reconfigure(l.opts.Settings)
		require.Equal(t, before, l.admission.Slowdowns())

		require.Equal(t, pacing.Lifted{Spacing: before[site][""].Spacing}, l.admission.Site(site, site).Unpause())
		require.Empty(t, l.admission.Slowdowns())
	})
}

func TestSlowdown_OfAnEarlierReleaseOpensAndRecovers(t *testing.T) {
	t.Parallel()
	// The longest that release 0.6.0 stores, as of the start of simulated time.
	const stored = `{"pauses":[{"site":"shop.invalid","until":"2000-01-01T00:00:04Z","length":4000000000,
		"backoff":4000000000,"spacing":80000000000,"halfLife":12000000000000}]}`
	simulateCrawls(t, script, 1, func(t *testing.T, l *scoreLab) {
		var saved admission.SavedPauses
		require.NoError(t, json.Unmarshal([]byte(stored), &saved))
		l.admission.RestorePauses(saved)
		start := time.Now()

		log := l.logOf(script.of(300), server{})
		require.Equal(t, (4+80)*time.Second, log[0].at.Sub(start), "the pause, and the spacing after robots.txt")
		require.InDelta(t, 80, log[1].at.Sub(log[0].at).Seconds(), 0.1, "one served request has narrowed it")
		require.Less(t, fullRateAt(log).Sub(start), 90*time.Minute)
	})
}
