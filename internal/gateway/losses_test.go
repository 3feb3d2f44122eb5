package gateway

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

func (l *lab) recentLosses() v1.Losses {
	advance(0)
	return l.Statistics(sitestats.Query{Limit: 1}).Tokens[0].RecentLosses
}

// problemsOfKind returns what "egressfleet status" makes of the gateway's statistics.
func (l *lab) problemsOfKind(kind string) (problems []v1.FleetProblem) {
	statistics := l.Statistics(sitestats.Query{Limit: 20})
	for _, p := range status.Of(status.Input{Now: time.Now(), Statistics: &statistics}).Problems {
		if p.Kind == kind {
			problems = append(problems, p)
		}
	}
	return problems
}

// requestAndLeave sends a request, and closes its connection after timeout.
func (l *lab) requestAndLeave(host string, timeout time.Duration) {
	c := l.client()
	c.send(plainRequest("GET", host, "/"))
	advance(timeout)
	require.NoError(l.t, c.Close())
	advance(2 * time.Second)
}

func TestLosses_OverManySitesAreAProblemUntilTheOwnerHasBeenTold(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", rate: 0.01}]`)
		l.start(l.exits("a")...)
		for i := range 100 {
			l.request(protocolHTTP, fmt.Sprintf("site%d.invalid", i), "")
		}
		for i := range 6 {
			require.Empty(t, l.problemsOfKind(v1.ProblemRequestsLost))
			l.requestAndLeave(fmt.Sprintf("site%d.invalid", i), 3*time.Second)
		}

		advance(7 * time.Minute)
		l.request(protocolHTTP, site, "")
		advance(0)
		l.stats.Restore(l.stats.Take()) // as in a restart
		problems := l.problemsOfKind(v1.ProblemRequestsLost)
		require.Len(t, problems, 1)
		require.Equal(t, "In the last 10 minutes, 6 of 107 requests were lost in the gateway's queue", problems[0].Summary)

		advance(4 * time.Minute)
		require.Equal(t, v1.Losses{Requests: 1}, l.recentLosses())
	})
}

func TestLosses_CountARequestWhoseExitsAreDownHoweverItEnds(t *testing.T) {
	t.Parallel()
	for _, robots := range []string{"ignore", "obey"} {
		for _, timeout := range []time.Duration{3 * time.Second, 4 * time.Minute} {
			for _, hangs := range []bool{false, true} {
				t.Run(fmt.Sprint(robots, ",", timeout, ",", hangs), func(t *testing.T) {
					simulateRobots(t, func(t *testing.T, l *robotsLab) {
						l.useSites(`[{match: "*", rate: 1, robots: ` + robots + `}]`)
						exit := l.upstream("a", silent)
						l.start(exit)
						l.setReachable(exit, false)
						l.requestAndLeave("first.invalid", timeout)
						l.setReachable(exit, hangs)
						l.requestAndLeave("second.invalid", timeout)
						require.Equal(t, v1.Losses{Requests: 2, WithoutExit: 2}, l.recentLosses())
					})
				})
			}
		}
	}
}

func TestLosses_LeaveOutFailoversRefusalsAndTheFaultsOfSites(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey}, {match: ads.invalid, deny: true}]`)
		exits := l.exits("a", "b")
		l.start(exits...)
		l.setReachable(exits[0], false)
		l.request(protocolHTTP, site, "")
		l.request(protocolHTTP, "ads.invalid", "")

		l.serveStatus(http.StatusInternalServerError)
		l.request(protocolHTTP, "broken.invalid", "")
		l.serveFile(func(http.ResponseWriter, *http.Request) { <-time.After(4 * time.Second) })
		l.requestAndLeave("slow.invalid", 3*time.Second)
		require.Equal(t, v1.Losses{Requests: 3}, l.recentLosses())
	})
}
