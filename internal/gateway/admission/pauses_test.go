package admission

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

func TestObserve_PausesOnlyUnderARuleWithBackoff(t *testing.T) {
	for rules, pauses := range map[string]int{
		"[]": 0, "[{match: shop.invalid, backoff: none}]": 0, "[{match: shop.invalid, backoff: site}]": 1,
	} {
		simulate(t, rules, func(t *testing.T, f *fixture) {
			f.Site(shop, shop).Observe(exitID, time.Now(), &http.Response{StatusCode: http.StatusTooManyRequests})
			assert.Len(t, f.Pauses(), pauses, rules)
		})
	}
}

func TestPause_CountsOnceThoughItIsReportedTwice(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		f.pause(shop)
		f.pause(shop)
		assert.InDelta(t, 1, testutil.ToFloat64(f.opts.Pauses), 0)
	})
}

func TestPause_HoldsForAllDomainsThatARuleJoins(t *testing.T) {
	simulate(t, `[{match: "*", rate: 2}, {match: github.io, rate: 1}]`, func(t *testing.T, f *fixture) {
		f.pause("a.github.io")
		assert.Equal(t, time.Minute, f.Site("b.github.io", "b.github.io").Paused(exitID))
	})
}

func TestPause_OfAnExitPassesToItsSiteWithAnEditOfBackoff(t *testing.T) {
	simulate(t, "[{match: shop.invalid, backoff: exit}]", func(t *testing.T, f *fixture) {
		site := f.Site(shop, shop)
		f.pause(shop)
		assert.Equal(t, time.Minute, site.Rest(exitID))

		f.setRules("[{match: shop.invalid, backoff: site}]")
		assert.Contains(t, f.Pauses()[shop], "")
		assert.NotContains(t, f.Pauses()[shop], exitID)
		assert.Zero(t, site.Rest(exitID))
		assert.Zero(t, site.claim(exitID, pacing.PlainRequest))
	})
}

func TestUnpause_IsLoggedOnlyIfItLiftsAPause(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		f.pause(shop)
		for range 2 {
			<-time.After(time.Second)
			f.Site(shop, shop).Unpause()
			assert.Equal(t, 1, strings.Count(f.logs.String(), "lifted a site's pause"))
		}
	})
}

func TestRestorePauses_SkipsAnInvalidSite(t *testing.T) {
	simulate(t, "[]", func(t *testing.T, f *fixture) {
		f.pause(shop)
		saved := f.SavePauses()
		saved.Pauses = slices.Repeat(saved.Pauses, 2)
		saved.Pauses[0].Site = "not a host"
		saved.Pauses[1].Site = "news.invalid"
		f.RestorePauses(saved)
		assert.Len(t, f.Pauses(), 2)
		assert.Contains(t, f.Pauses(), "news.invalid")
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
