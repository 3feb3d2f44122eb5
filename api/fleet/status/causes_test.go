package status_test

import (
	"testing"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestOf_BanOfEveryProxyIsOnlyAWarningWithAList(t *testing.T) {
	t.Parallel()
	in := working()
	in.NeedsProxies = false
	ban(&in, "a.example", in.Proxies...)
	requireProblems(t, status.Of(in).Problems, `^warning ExitsBanned: a.example has banned 3 exits`)
}

func TestOf_KeepsAMembersFaultThatDiffersFromItsPools(t *testing.T) {
	t.Parallel()
	in := working()
	setOnPool(&in, v1.ConditionStalled, v1.ReasonPermanentError, "401")
	withoutInstance(v1.ReasonPermanentError, in.Proxies[0])
	withoutInstance(v1.ReasonForeignInstance, in.Proxies[1])
	requireProblems(t, status.Of(in).Problems, `Pool shop is stalled`, `Proxy shop-1 of pool shop cannot be provisioned`)
}

func TestOf_SaysThatReplacementsHaveStopped(t *testing.T) {
	t.Parallel()
	in := working()
	p := in.Proxies[0]
	unreachable(p)
	p.Status.FailedInstances = 10
	set(p, v1.ConditionReplacementStopped, v1.ConditionTrue, v1.ReasonNeverHealthy, "")
	requireProblems(t, status.Of(in).Problems, `Replacements have stopped.*"egressfleet retry shop-0"`)
}

func TestOf_ListsBanBeforeTheFailuresThatItCauses(t *testing.T) {
	t.Parallel()
	in := working()
	addSite(&in, failing("a.example", "denied", 9, 9))
	ban(&in, "a.example", in.Proxies...)
	requireProblems(t, status.Of(in).Problems, `^critical ExitsBanned`, `^critical SiteFailing`)
}

func TestOf_PointsToTheCrawlerForFailuresThatOnlyItSaw(t *testing.T) {
	t.Parallel()
	in := working()
	addSite(&in, failing("a.example", "siteError", 9, 9))
	requireProblems(t, status.Of(in).Problems, `inside an HTTPS tunnel are listed only in the crawler's log`)
}

func TestOf_AdvisesByTheStatusesOfAFailingSite(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		cause    string
		statuses map[string]int64
		want     string
	}{
		{"denied", map[string]int64{"200": 9, "403": 9}, `--user session-1`},
		{"denied", map[string]int64{"403": 9}, `only some exits are refused\.$`},
		{"rateLimited", map[string]int64{"503": 9}, `pages are broken.*leave them out`},
		{"rateLimited", map[string]int64{"429": 9}, `asks for fewer requests\. `},
	} {
		in := working()
		addSite(&in, failing("a.example", row.cause, 9, 18)).Statuses = row.statuses
		requireProblems(t, status.Of(in).Problems, row.want)
	}
}
