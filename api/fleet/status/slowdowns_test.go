package status_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func addSlowedSite(in *status.Input, name string) *v1.SiteTraffic {
	s := addSite(in, v1.Traffic{Name: name, RecentRequests: []int64{3}, RecentFailures: []int64{0}})
	s.Slowdown = &v1.Slowdown{SpacingSeconds: 12, UsualSpacingSeconds: 1, Since: hourAgo, Status: 503}
	return s
}

func TestSlowdown_IsAProblemWhileItsSiteIsCrawled(t *testing.T) {
	t.Parallel()
	const slowed = "^warning SiteSlowed: a.example is slowed to one request every 12s, from 1/s .* 503.*unpause a.example"
	in := working()
	s := addSlowedSite(&in, "a.example")
	s.PausedUntil = now.Add(time.Second)
	requireProblems(t, status.Of(in).Problems, "SitePaused", slowed)
	s.PausedUntil = time.Time{}
	requireProblems(t, status.Of(in).Problems, slowed)
	s.RecentRequests = []int64{0}
	requireProblems(t, status.Of(in).Problems)
}

func TestSlowdown_OfASlowSiteNamesItsResponseTimeAndTheWayOut(t *testing.T) {
	t.Parallel()
	in := working()
	addSlowedSite(&in, "a.example").Slowdown = &v1.Slowdown{SpacingSeconds: 4, UsualSpacingSeconds: 1, ResponseSeconds: 8}
	requireProblems(t, status.Of(in).Problems,
		`SiteSlowed: .* every 4s, from 1/s .* 8s to answer.*concurrency: 8.*more time\.$`)

	in = working()
	s := addSite(&in, failing("a.example", "notSent", 9, 10))
	s.RateLimit = 0.25
	s.RateLimitSource = v1.RateSourceResponseTime
	in.Requests = []v1.GatewayRequest{{Host: "a.example", Error: "cancelled", WaitSeconds: 10}}
	requireProblems(t, status.Of(in).Problems, `response time has lowered its rate.*concurrency: 8`)
	s.Cause = "canceled"
	requireProblems(t, status.Of(in).Problems, `gave up before .*longer timeout.*concurrency: 8`)
}

func TestPause_AfterServerErrorsIsNotBlamedOnA429(t *testing.T) {
	t.Parallel()
	in := working()
	s := addSite(&in, v1.Traffic{Name: "a.example", RecentRequests: []int64{3}, RecentFailures: []int64{0}})
	s.PausedUntil = now.Add(time.Minute)
	s.Statuses = map[string]int64{"429": 1, "503": 6}
	s.PausedAfterErrors = true
	requireProblems(t, status.Of(in).Problems, "SitePaused: .* answered with server errors")
	s.PausedAfterErrors = false
	requireProblems(t, status.Of(in).Problems, "SitePaused: .* with 429")
}

func TestSlowdown_OfSmallSitesIsAProblemOnlyIfTheyAddUp(t *testing.T) {
	t.Parallel()
	in := working()
	for i := range 13 {
		requireProblems(t, status.Of(in).Problems)
		addSlowedSite(&in, fmt.Sprint(i, ".example")).Share = 0.02
	}
	requireProblems(t, status.Of(in).Problems, "SiteSlowed: 13 sites are slowed")
}

func TestSlowdown_NamesTheRefusalsAndAdvisesNoHigherRate(t *testing.T) {
	t.Parallel()
	in := working()
	s := addSite(&in, failing("a.example", "notSent", 9, 10))
	s.RateLimit = 0.1
	s.RateLimitSource = v1.RateSourceSlowdown
	in.Requests = []v1.GatewayRequest{{Host: "a.example", Error: "cancelled", WaitSeconds: 10}}
	requireProblems(t, status.Of(in).Problems, `refusals have slowed it.*siteWait to match\.$`)

	s.Failures = map[string]int64{"rateLimited": 6, "notSent": 3}
	s.Statuses = map[string]int64{"503": 6}
	requireProblems(t, status.Of(in).Problems, `refusals have slowed it\. .*503×6\. Other requests timed out`)
}

func TestQueue_AfterAPauseIsNotBlamedOnTheCrawlersPace(t *testing.T) {
	t.Parallel()
	in := working()
	s := addSite(&in, failing("a.example", "notSent", 9, 10))
	s.RateLimit = 1
	in.Requests = []v1.GatewayRequest{{Host: "a.example", Error: "cancelled", WaitSeconds: 180}}
	requireProblems(t, status.Of(in).Problems, `The crawler sends more than`)

	s.Failures = map[string]int64{"rateLimited": 1, "notSent": 8}
	s.Statuses = map[string]int64{"502": 1}
	requireProblems(t, status.Of(in).Problems,
		`site has refused requests\. .*502×1.*waited for a pause to end.*After a pause, let the crawler retry`)
}
