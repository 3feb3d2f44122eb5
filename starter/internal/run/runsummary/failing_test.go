package runsummary

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

func broadCrawl(healthy int) hosts {
	all := hosts{}
	add := func(prefix string, count int, served int64, losses ...runlink.Loss) {
		for i := range count {
			all[fmt.Sprint(prefix, i, ".example")] = &runlink.Host{Served: served, Losses: losses}
		}
	}
	gone := failed(runlink.ForPage, runlink.LostToError)
	gone.Unreached = string(proxyerr.UnknownName)
	add("healthy", healthy, 3)
	add("flaky", 2, 1, gone)
	add("gone", 5, 0, gone)
	add("closed", 2, 0, refused(runlink.ForPage, v1.RuleRobots))
	return all
}

func TestFailingHosts_AreGroupedByCauseWithoutAnAlarm(t *testing.T) {
	t.Parallel()
	s := crawlOf(t, broadCrawl(100), nil)
	require.Len(t, s.FailingHosts, 2)
	require.Equal(t, FailingHosts{Cause: "robots", Count: 2, Names: []string{"closed0.example", "closed1.example"}},
		s.FailingHosts[1])
	require.Regexp(t, `unknown name +5 +gone0.example, gone1.example, gone2.example, …\n +disallowed by robots.txt +2 `,
		s.Text())
	require.Empty(t, s.Warnings)
	require.Empty(t, s.Concerns(true))
}

func TestFailingHosts_OfASmallCrawlKeepTheirWarning(t *testing.T) {
	t.Parallel()
	require.Regexp(t, "every request to closed0.example", crawlOf(t, broadCrawl(3), nil).Warnings[0])
}

func TestFailingHosts_SayAtLeastIfSomeWereNotToldApart(t *testing.T) {
	t.Parallel()
	all := broadCrawl(100)
	all[runlink.Others] = &runlink.Host{Losses: []runlink.Loss{failed(runlink.ForPage, runlink.LostToError)}}
	s := crawlOf(t, all, nil)
	require.Len(t, s.FailingHosts, 2)
	require.Regexp(t, `unknown name +at least 5 `, s.Text())
}

func TestFailingHosts_DoNotHideTheLatestErrorOfASite(t *testing.T) {
	t.Parallel()
	s := crawlOf(t, broadCrawl(100), nil)
	s.Sites[0].LatestError = "the response broke off"
	require.Regexp(t, `(?s)SERVED NOTHING.*Latest error for .*the response broke off`, s.Text())
}
