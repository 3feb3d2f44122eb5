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
	add := func(prefix string, count int, served int, lost ...pages) {
		for i := range count {
			all[fmt.Sprint(prefix, i, ".example")] = lostAt(served, lost...)
		}
	}
	gone := times(2, runlink.Loss{Miss: runlink.MissedUnreachable, Unreached: string(proxyerr.UnknownName)})
	add("healthy", healthy, 3)
	add("flaky", 2, 1, gone)
	add("gone", 5, 0, gone)
	add("closed", 2, 0, refused(runlink.ForPage, v1.RuleRobots))
	return all
}

func TestFailingHosts_AreGroupedByCauseWithoutAWarning(t *testing.T) {
	t.Parallel()
	s := crawlOf(t, broadCrawl(100), nil)
	require.Len(t, s.FailingHosts, 2)
	require.Equal(t, FailingHosts{Cause: "robots", Count: 2, Names: []string{"closed0.example", "closed1.example"}},
		s.FailingHosts[1])
	require.Regexp(t, `unknown name +5 +gone0.example, gone1.example, gone2.example, …\n +disallowed by robots.txt +2 `,
		s.Text())
	require.Empty(t, s.Warnings)
}

func TestFailingHosts_OfASmallCrawlKeepTheirWarning(t *testing.T) {
	t.Parallel()
	require.Regexp(t, "every request to closed0.example", crawlOf(t, broadCrawl(3), nil).Warnings[0])
}

func TestFailingHosts_SayAtLeastIfSomeWereNotToldApart(t *testing.T) {
	t.Parallel()
	all := broadCrawl(100)
	all[runlink.Others] = lostAt(0, times(2, unanswered))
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

func TestFailingHosts_KeepTheWordsThatScriptsRead(t *testing.T) {
	t.Parallel()
	for want, request := range map[string]runlink.Request{
		"budget":     {Miss: runlink.MissedOverBudget, Rule: v1.RuleBudget},
		"private":    {Loss: private},
		"status":     {Miss: runlink.MissedByDenial, Status: 403},
		"error":      {Miss: runlink.MissedBrokenOff, Status: 200},
		"cut":        {Miss: runlink.MissedByCut},
		"crawlDelay": {Miss: runlink.MissedInQueue, Queue: runlink.QueueOfCrawlDelay},
		"pause":      {Miss: runlink.MissedInPause, Queue: runlink.QueueOfSlowdown},
		"noExit":     {Miss: runlink.MissedWithoutExit, Unreached: "noRoute"},
	} {
		s := crawlOf(t, hosts{"a.example": lostAt(0, pages{Request: request, count: 1})}, nil)
		require.Equal(t, want, s.FailingHosts[0].Cause)
	}
}
