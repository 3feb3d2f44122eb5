package gateway

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/runport"
)

// observeExits returns what a run would learn about its exits from the gateway's next report.
func observeExits(port *runport.Port) (lack string, hasWorked bool) {
	lack = port.TakeNoExit()
	traffic := port.Take()
	return lack, traffic.ShowsWorkingExit()
}

func TestRun_LearnsThatItsExitsAreDeadAndThatTheyAreBack(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"rate: 1", "robots: obey"} {
		for _, how := range carriages {
			t.Run(rule+"/"+string(how), func(t *testing.T) {
				simulateRobots(t, func(t *testing.T, l *robotsLab) {
					l.opts.Limits.SiteWait = 2 * time.Minute
					l.useSites(`[{match: "*", ` + rule + `}]`)
					exit := l.exits("a")[0]
					l.start(exit)
					l.setReachable(exit, false)
					c := l.startRun(how)

					status := c.beginFetch("/page")
					for range 5 {
						advance(10 * time.Second) // Go's client waits a minute for a tunnel
						lack, hasWorked := observeExits(c.port)
						require.Empty(t, status)
						require.NotEmpty(t, lack, "the request is still waiting")
						require.False(t, hasWorked)
					}

					l.setReachable(exit, true)
					require.Equal(t, http.StatusOK, <-status)
					advance(time.Minute)
					lack, hasWorked := observeExits(c.port)
					require.Empty(t, lack)
					require.True(t, hasWorked)
				})
			})
		}
	}
}

func TestRun_TellsALackOfExitsFromOtherFailures(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		exit             behaviour
		prepare          func(*lab, *testUpstream)
		lacks, hasWorked bool
	}{
		"no exit at all":       {exit: working, prepare: func(l *lab, _ *testUpstream) { l.setFleet() }, lacks: true},
		"a silent exit":        {exit: silent, lacks: true},
		"a refused login":      {exit: respondsStatus(http.StatusProxyAuthRequired), lacks: true},
		"a site that is down":  {exit: squidError(503, "ERR_CONNECT_FAIL"), hasWorked: true},
		"a site that fails":    {exit: respondsStatus(http.StatusInternalServerError), hasWorked: true},
		"a ban of every exit":  {exit: working, prepare: func(l *lab, u *testUpstream) { l.ban(u, site) }},
		"a pause of two hours": {exit: working, prepare: func(l *lab, _ *testUpstream) { l.pauseSite(2 * time.Hour) }},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.useSites(rateOfOne)
				exit := l.upstream("a", row.exit)
				l.start(exit)
				if row.prepare != nil {
					row.prepare(l, exit)
				}
				port := new(runport.Port)
				l.attach(port)

				// The first requests may be needed to show that the exit is at fault.
				for range 3 {
					observeExits(port)
					require.NotEqual(t, http.StatusOK, l.get("/", wgetHeaders).status)
					advance(time.Second)
				}
				lack, hasWorked := observeExits(port)
				require.Equal(t, row.lacks, lack != "", lack)
				require.Equal(t, row.hasWorked, hasWorked)
				require.Empty(t, port.TakeNoExit(), "a command that sends nothing lacks nothing")
			})
		})
	}
}
