package runsummary

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/run/clientenv"
	"github.com/egressfleet/egressfleet/starter/internal/run/process"
)

// crawlOf returns the summary of a run with --no-proxy localhost,own.example, whose command has exited with 0.
func crawlOf(t *testing.T, all hosts, change func(*Summary)) *Summary {
	t.Helper()
	noProxy, err := clientenv.ParseNoProxy("localhost,own.example")
	require.NoError(t, err)
	s := &Summary{CommandExitCode: new(0), NoProxy: noProxy}
	if change != nil {
		change(s)
	}
	traffic := runlink.Traffic{Hosts: all}
	for name, host := range all {
		traffic.Site(name).Requests = host.Served
		for _, loss := range host.Losses {
			if loss.Cause == runlink.LostAsPrivate {
				traffic.AddRejections(runlink.PrivateTarget, loss.Count)
			}
		}
	}
	s.SetTraffic(traffic)
	return s
}

func refused(purpose runlink.Purpose, rule v1.Rule) runlink.Loss {
	return runlink.Loss{Purpose: purpose, Cause: runlink.LostToRule, Rule: rule, Count: 2}
}

func failed(purpose runlink.Purpose, cause runlink.Cause) runlink.Loss {
	return runlink.Loss{Purpose: purpose, Cause: cause, Count: 2}
}

func TestWarnings_NameTheHostAndAFixForEachKindOfLoss(t *testing.T) {
	t.Parallel()
	const own = "use --no-proxy localhost,own.example,a.example"
	for want, row := range map[string]struct {
		served int64
		loss   runlink.Loss
	}{
		"robots.txt has refused 2 uploads to a.example; .*" + own:     {5, refused(runlink.ForUpload, v1.RuleRobots)},
		"deny has refused 2 uploads to a.example; .*" + own:           {0, refused(runlink.ForUpload, v1.RuleDeny)},
		"2 scripts from a.example, .*{match: a.example, robots: ign":  {0, refused(runlink.ForScript, v1.RuleRobots)},
		"every request to a.example; .*deny: false} .*" + own:         {0, refused(runlink.ForPage, v1.RuleDeny)},
		"every request to a.example; .*add a.example to the token":    {0, refused(runlink.ForPage, v1.RuleSites)},
		"every request to a.example; .*exits: any}":                   {0, refused(runlink.ForOtherAsset, v1.RuleExits)},
		"a budget has refused 2 requests to a.example":                {9, refused(runlink.ForPage, v1.RuleBudget)},
		"2 requests to a.example, because the target is priv.*" + own: {0, failed(runlink.ForPage, runlink.LostAsPrivate)},
		"not delivered 2 uploads to a.example; .*" + own:              {0, failed(runlink.ForUpload, runlink.LostToError)},
		"rate or concurrency: 2 requests to a.example; .*siteWait$":   {1, failed(runlink.ForPage, runlink.LostToRate)},
		"rate or concurrency: .*{match: a.example, assetRate: 10/s}":  {1, failed(runlink.ForScript, runlink.LostToRate)},
		"assetRate: 2 requests to a.example; .*siteWait$": {
			1, failed(runlink.ForScript, runlink.LostToAssetRate),
		},
		"Crawl-delay: 2 requests to a.example; .*siteWait$": {1, failed(runlink.ForPage, runlink.LostToCrawlDelay)},
		"to answer: 2 requests to a.example":                {1, failed(runlink.ForPage, runlink.LostToResponseTime)},
		"had asked for: 2 requests to a.example":            {1, failed(runlink.ForPage, runlink.LostToPause)},
		"an exit: 2 requests to a.example":                  {1, failed(runlink.ForPage, runlink.LostWithoutExit)},
	} {
		s := crawlOf(t, hosts{"a.example": {Served: row.served, Losses: []runlink.Loss{row.loss}}}, nil)
		require.Len(t, s.Warnings, 1, want)
		require.Regexp(t, want, s.Warnings[0])
	}
}

func TestWarnings_DoNotBlameOnlyTheExitsForAHostThatMayBeGone(t *testing.T) {
	t.Parallel()
	host := &runlink.Host{Served: 1}
	host.Add(&runlink.Host{MayBeGone: true, Losses: []runlink.Loss{failed(runlink.ForPage, runlink.LostWithoutExit)}})
	s := crawlOf(t, hosts{"a.example": host}, nil)
	require.Len(t, s.Warnings, 1)
	require.Regexp(t, "no route: 2 requests to a.example; .* the host may be gone", s.Warnings[0])
}

func TestWarnings_AreSilentAboutTheOrdinaryLossesOfACrawl(t *testing.T) {
	t.Parallel()
	page := refused(runlink.ForPage, v1.RuleRobots)
	require.Empty(t, crawlOf(t, hosts{
		"shop.example": {Served: 1, Losses: []runlink.Loss{page, failed(runlink.ForUpload, runlink.LostToError)}},
		"dead.example": {Losses: []runlink.Loss{failed(runlink.ForPage, runlink.LostToError)}},
		"busy.example": {Losses: []runlink.Loss{page, failed(runlink.ForPage, runlink.LostToStatus)}},
	}, nil).Warnings)
}

func TestWarnings_DoNotAdviseWhatHasBeenDone(t *testing.T) {
	t.Parallel()
	s := crawlOf(t, hosts{"api.own.example": {Losses: []runlink.Loss{refused(runlink.ForUpload, v1.RuleRobots)}}}, nil)
	require.Contains(t, s.Warnings[0], "the client ignores --no-proxy")
}

func TestWarnings_CountTheHostsThatTheyDoNotName(t *testing.T) {
	t.Parallel()
	all := hosts{}
	for i := range 5 {
		all[fmt.Sprint(i, ".example")] = &runlink.Host{Losses: []runlink.Loss{refused(runlink.ForPage, v1.RuleRobots)}}
	}
	require.Regexp(t, `to 0.example, 1.example, 2.example and 2 more; .*,2.example$`, crawlOf(t, all, nil).Warnings[0])
	all[runlink.Others] = all["0.example"]
	require.Contains(t, crawlOf(t, all, nil).Warnings[0], "and at least 2 more;")
}

func TestWarnings_DoNotGuessAtADirectConnectionThatWasSeen(t *testing.T) {
	t.Parallel()
	s := crawlOf(t, nil, func(s *Summary) {
		s.Direct = []process.Connection{{Program: "node", Address: netip.MustParseAddrPort("203.0.113.10:443")}}
	})
	require.Empty(t, s.Warnings)
	require.Empty(t, s.Concerns(true))
}

func TestWarnings_NameAProcessThatTheCommandHasLeftInPlaceOfTheGuess(t *testing.T) {
	t.Parallel()
	s := crawlOf(t, nil, func(s *Summary) { s.LeftBehind = "python3" })
	require.Len(t, s.Warnings, 1)
	require.Contains(t, s.Warnings[0], "python3 was still running")
}

func TestConcerns_AreAboutTheWholeCrawl(t *testing.T) {
	t.Parallel()
	with := func(served int64, loss runlink.Loss) hosts {
		return hosts{"a.example": {Served: served, Losses: []runlink.Loss{loss}}}
	}
	status := failed(runlink.ForPage, runlink.LostToStatus)
	denied := refused(runlink.ForPage, v1.RuleDeny)
	for name, row := range map[string]struct {
		hosts  hosts
		change func(*Summary)
		want   string
	}{
		"half":            {hosts: with(2, status)},
		"most":            {hosts: with(1, status), want: "2 of 3 requests have failed or were refused"},
		"most are denied": {hosts: with(1, denied)},
		"all are denied":  {hosts: with(0, denied), want: "2 of 2 requests have failed or were refused"},
		"a budget": {
			hosts: with(9, refused(runlink.ForPage, v1.RuleBudget)), want: "the crawl was cut short by a budget",
		},
		"a signal": {
			hosts: with(2, status), change: func(s *Summary) { s.CutShortBy = "SIGTERM" },
			want: "the crawl was cut short by SIGTERM",
		},
		"only a handshake": {hosts: hosts{"a.example": {}}, want: "no request has reached a site"},
		"nothing":          {want: "no request has arrived, so the command has either done nothing or connected directly"},
		"a dead worker":    {change: func(s *Summary) { s.Incomplete = true }},
		"no command":       {change: func(s *Summary) { s.CommandExitCode = nil }},
	} {
		require.Equal(t, row.want, strings.Join(crawlOf(t, row.hosts, row.change).Concerns(true), "\n"), name)
	}
	require.Empty(t, crawlOf(t, nil, nil).Concerns(false))
}

func TestConcerns_BeginAtOneInTwentyLostByTheFleet(t *testing.T) {
	t.Parallel()
	type counts map[runlink.Cause]int
	for name, row := range map[string]struct {
		served int64
		losses counts
		want   string
	}{
		"5%":         {114, counts{runlink.LostToRate: 6}, "6 of 120 requests were lost in the gateway's queue"},
		"just less":  {115, counts{runlink.LostToRate: 6}, ""},
		"a handful":  {10, counts{runlink.LostWithoutExit: 5}, ""},
		"the sites'": {100, counts{runlink.LostToError: 20, runlink.LostToStatus: 20}, ""},
		"beside refusals": {
			114,
			counts{runlink.LostWithoutExit: 6, runlink.LostToRule: 50},
			"6 of 120 requests were lost because no exit was available",
		},
		"several causes": {
			94,
			counts{runlink.LostToPause: 2, runlink.LostToCrawlDelay: 2, runlink.LostWithoutExit: 2},
			"6 of 100 requests were lost: 4 in the gateway's queue, and 2 because no exit was available",
		},
	} {
		all := hosts{"a.example": {Served: row.served}}
		for cause, n := range row.losses {
			for i := range n { // each at a site of its own, which has also served a page
				all["a.example"].Served--
				all[fmt.Sprint(cause, i, ".example")] = &runlink.Host{Served: 1, Losses: []runlink.Loss{{Cause: cause, Count: 1}}}
			}
		}
		require.Equal(t, row.want, strings.Join(crawlOf(t, all, nil).Concerns(true), "\n"), name)
	}
}
