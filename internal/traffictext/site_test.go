package traffictext

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestStatuses_PutsMostFrequentFirst(t *testing.T) {
	t.Parallel()
	traffic := v1.Traffic{Statuses: map[string]int64{"200": 3, "401": 950, "503": 1, "404": 1}}
	require.Equal(t, "401×950 200×3 +2 more", Statuses(traffic, 2))
	require.Equal(t, "401×950 200×3 404×1 503×1", Statuses(traffic, 4))
	require.Equal(t, "401×950 200×3 404×1 503×1", Statuses(traffic, 9))
	require.Empty(t, Statuses(v1.Traffic{}, 2))
}

func TestRate_NeverRoundsToZero(t *testing.T) {
	t.Parallel()
	for want, site := range map[string]v1.SiteTraffic{
		"":               {},
		"0.017/s":        {Rate: 1.0 / 60},
		"2.5/s":          {Rate: 2.46},
		"10/s":           {Rate: 9.97},
		"1235/s":         {Rate: 1234.6},
		"0.9/s of 1/s":   {Rate: 0.9, RateLimit: 1},
		"0/s of 0.001/s": {RateLimit: 0.001},
		"not visible":    {Traffic: v1.Traffic{UncountedAt: now.Add(-59 * time.Second)}, Rate: 1, RateLimit: 2},
		"3/s":            {Traffic: v1.Traffic{UncountedAt: now.Add(-time.Minute)}, Rate: 3},
	} {
		require.Equal(t, want, Rate(site, now))
	}
}

func TestRate_AddsTheAssetRateUnlessTheSiteSetsTheLimit(t *testing.T) {
	t.Parallel()
	site := v1.SiteTraffic{Rate: 1, RateLimit: 1, AssetRateLimit: 10, RateLimitSource: v1.RateSourceRule}
	require.Equal(t, "1/s of 1/s", Rate(site, time.Now()))
	site.Rate = 8
	require.Equal(t, "8/s of 11/s with assets", Rate(site, time.Now()))
	require.Contains(t, RateNote(site), "their own limit of 10/s")
	for _, site.RateLimitSource = range []v1.RateSource{v1.RateSourceCrawlDelay, v1.RateSourceSlowdown} {
		require.Equal(t, "8/s of 1/s", Rate(site, time.Now()))
		require.NotContains(t, RateNote(site), "their own limit")
	}
	site.RateLimitSource = v1.RateSourceResponseTime
	require.Equal(t, "8/s of 11/s with assets", Rate(site, time.Now()))
	site.Rate = 1.1
	require.Equal(t, "1.1/s of 1/s", Rate(site, time.Now()))
}

func TestRateNote_NamesTheLimitsInForce(t *testing.T) {
	t.Parallel()
	require.Empty(t, RateNote(v1.SiteTraffic{RateLimit: 2}), "from a release without the source")
	require.Equal(t, "The limit of 0.5/s comes from the Crawl-delay of robots.txt.",
		RateNote(v1.SiteTraffic{RateLimit: 0.5, RateLimitSource: v1.RateSourceCrawlDelay}))
	require.Equal(t,
		"The limit of 2/s comes from gateway.siteRate, and is shared with a.test. x.b.a.test is limited to 1/s.",
		RateNote(v1.SiteTraffic{
			RateLimit: 2, RateLimitSource: v1.RateSourceSiteRate, RateLimitParent: "a.test",
			SubdomainRates: []v1.SubdomainRate{{Domain: "x.b.a.test", RateLimit: 1}},
		}))
}
