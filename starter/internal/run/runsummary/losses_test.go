package runsummary

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/run/clientenv"
	"github.com/egressfleet/egressfleet/starter/internal/run/process"
)

// hosts describes a crawl by the name of each host.
type hosts map[string]got

// got is what a crawl has got from one host.
type got struct {
	served int
	lost   []pages
}

// pages is some requests for different URLs, which were lost in the same way.
type pages struct {
	runlink.Request
	count int
}

func lostAt(served int, lost ...pages) got { return got{served: served, lost: lost} }

// crawlOf returns the summary of a run with --no-proxy localhost,own.example, whose command has exited with 0.
func crawlOf(t *testing.T, all hosts, change func(*Summary)) *Summary {
	t.Helper()
	return crawlBy(t, 0, all, change)
}

func crawlBy(t *testing.T, workers int, all hosts, change func(*Summary)) *Summary {
	t.Helper()
	noProxy, err := clientenv.ParseNoProxy("localhost,own.example")
	require.NoError(t, err)
	s := &Summary{CommandExitCode: new(0), NoProxy: noProxy, SiteWait: 2 * time.Minute}
	if change != nil {
		change(s)
	}

	traffic := runlink.Traffic{Workers: workers}
	ledger := NewLedger()
	var id uint64
	for name, host := range all {
		traffic.Site(name).Requests = int64(host.served)
		for _, some := range append([]pages{{count: host.served}}, host.lost...) {
			for range some.count {
				id++
				some.ID = id
				some.Host = name
				some.Site = name
				some.URL = fmt.Sprint("https://", name, "/", id)
				ledger.Add(some.Request)
			}
			if some.IsPrivate {
				traffic.AddRejections(runlink.PrivateTarget, int64(some.count))
			}
		}
	}
	s.SetTraffic(traffic, ledger)
	return s
}

func times(count int, loss runlink.Loss) pages { return pages{Loss: loss, count: count} }

func failed(purpose runlink.Purpose, loss runlink.Loss) pages {
	isAsset := purpose == runlink.ForScript || purpose == runlink.ForOtherAsset
	return pages{Purpose: purpose, IsNoPage: isAsset, Loss: loss, count: 2}
}

func refused(purpose runlink.Purpose, rule v1.Rule) pages {
	return failed(purpose, runlink.Loss{Miss: runlink.MissedByRule, Rule: rule})
}

func queued(purpose runlink.Purpose, queue runlink.Queue) pages {
	return failed(purpose, runlink.Loss{Miss: runlink.MissedInQueue, Queue: queue})
}

var (
	unanswered = runlink.Loss{Miss: runlink.MissedUnanswered}
	private    = runlink.Loss{Miss: runlink.MissedRefused, IsPrivate: true}
)

func TestWarnings_NameTheHostAndAFixForEachKindOfLoss(t *testing.T) {
	t.Parallel()
	const own = "use --no-proxy localhost,own.example,a.example"
	const page, script, upload = runlink.ForPage, runlink.ForScript, runlink.ForUpload
	for want, host := range map[string]got{
		"robots.txt has refused 2 uploads to a.example; .*" + own:     lostAt(5, refused(upload, v1.RuleRobots)),
		"deny has refused 2 uploads to a.example; .*" + own:           lostAt(0, refused(upload, v1.RuleDeny)),
		"2 scripts from a.example, .*{match: a.example, robots: ign":  lostAt(0, refused(script, v1.RuleRobots)),
		"every request to a.example; .*deny: false} .*" + own:         lostAt(0, refused(page, v1.RuleDeny)),
		"every request to a.example; .*add a.example to the token":    lostAt(0, refused(page, v1.RuleSites)),
		"every request to a.example; .*exits: any}":                   lostAt(0, refused(page, v1.RuleExits)),
		"a budget has refused 2 requests to a.example":                lostAt(9, refused(page, v1.RuleBudget)),
		"2 requests to a.example, because the target is priv.*" + own: lostAt(0, failed(page, private)),
		"not delivered 2 uploads to a.example; .*" + own:              lostAt(0, failed(upload, unanswered)),
		"rate or concurrency: 2 requests to a.example; .*timeout$":    lostAt(1, queued(page, runlink.QueueOfRate)),
		"rate or concurrency: .*{match: a.example, assetRate: 10/s}":  lostAt(1, queued(script, runlink.QueueOfRate)),
		"assetRate: 2 requests to a.example; .*timeout$":              lostAt(1, queued(script, runlink.QueueOfAssetRate)),
		"to answer: 2 requests to a.example":                          lostAt(1, queued(page, runlink.QueueOfResponseTime)),
		"had asked for: 2 requests to a.example":                      lostAt(1, queued(page, runlink.QueueOfPause)),
		"an exit: 2 requests to a.example; check the proxies":         lostAt(1, queued(page, runlink.QueueOfExit)),
	} {
		s := crawlOf(t, hosts{"a.example": host}, nil)
		require.Len(t, s.Warnings, 1, want)
		require.Regexp(t, want, s.Warnings[0])
	}
}

func TestWarnings_DoNotBlameOnlyTheExitsForAHostThatMayBeGone(t *testing.T) {
	t.Parallel()
	inDoubt := queued(runlink.ForPage, runlink.QueueOfExit)
	inDoubt.Unreached = "unknownName"
	s := crawlOf(t, hosts{"a.example": lostAt(1, inDoubt)}, nil)
	require.Len(t, s.Warnings, 1)
	require.Regexp(t, "no route: 2 requests to a.example; .* the host may be gone", s.Warnings[0])
}

func TestWarnings_AreSilentAboutTheOrdinaryLossesOfACrawl(t *testing.T) {
	t.Parallel()
	page := refused(runlink.ForPage, v1.RuleRobots)
	require.Empty(t, crawlOf(t, hosts{
		"shop.example": lostAt(1, page, failed(runlink.ForUpload, unanswered)),
		"dead.example": lostAt(0, failed(runlink.ForPage, unanswered)),
		"busy.example": lostAt(0, page, times(2, runlink.Loss{Miss: runlink.MissedByServerError})),
	}, nil).Warnings)
}

func TestWarnings_DoNotAdviseWhatHasBeenDone(t *testing.T) {
	t.Parallel()
	s := crawlOf(t, hosts{"api.own.example": lostAt(0, refused(runlink.ForUpload, v1.RuleRobots))}, nil)
	require.Contains(t, s.Warnings[0], "the client ignores --no-proxy")
}

func TestWarnings_CountTheHostsThatTheyDoNotName(t *testing.T) {
	t.Parallel()
	all := hosts{}
	for i := range 5 {
		all[fmt.Sprint(i, ".example")] = lostAt(0, refused(runlink.ForPage, v1.RuleRobots))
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
}

func TestWarnings_NameAProcessThatTheCommandHasLeftInPlaceOfTheGuess(t *testing.T) {
	t.Parallel()
	s := crawlOf(t, nil, func(s *Summary) { s.LeftBehind = "python3" })
	require.Len(t, s.Warnings, 1)
	require.Contains(t, s.Warnings[0], "python3 was still running")
}
