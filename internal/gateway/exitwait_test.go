package gateway

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

const (
	longSiteWait = 2 * time.Minute
	outageLength = 90 * time.Second
	// resumeTime allows for a ping that was under way, the next one, and the wait for the other exits.
	resumeTime = 8 * time.Second
)

func rollingOut(name string) v1.Pool {
	p := poolIn(v1.PoolProgressing, name)
	p.Status.Conditions = []v1.Condition{
		{Type: v1.ConditionProgressing, Status: v1.ConditionTrue, Reason: v1.ReasonRollingOut},
	}
	return p
}

func setUnhealthy(u *testUpstream) {
	u.Status.Healthy = new(false)
	u.Status.Conditions = []v1.Condition{{Type: v1.ConditionHealthy, Status: v1.ConditionFalse, Reason: "Unreachable"}}
}

// exitLoss is a way in which a gateway loses its only exit.
type exitLoss struct {
	begin  func(*lab, *testUpstream)
	status int
	cause  string
}

func eachExitLoss(t *testing.T, test func(t *testing.T, l *lab, p protocol, loss exitLoss, end func())) {
	emptied := func(pool v1.Pool) func(*lab, *testUpstream) {
		return func(l *lab, _ *testUpstream) {
			l.pools.set(pool)
			l.setFleet()
		}
	}
	stalled := poolIn(v1.PoolStalled, "shop")
	stalled.Status.Conditions = []v1.Condition{
		{Type: v1.ConditionStalled, Status: v1.ConditionTrue, Reason: "QuotaExceeded"},
	}
	for name, loss := range map[string]exitLoss{
		"refuses": {func(l *lab, u *testUpstream) { l.setReachable(u, false) }, 502, "refused the connection"},
		"silent":  {func(_ *lab, u *testUpstream) { u.set(silent) }, 504, "does not respond"},
		"offline": {func(_ *lab, u *testUpstream) { u.set(squidError(503, "ERR_DNS_FAIL")) }, 502, "DNS"},
		"stops under the request": {func(l *lab, u *testUpstream) {
			u.set(httpProxy(func(*testUpstream, net.Conn, *http.Request) { l.setReachable(u, false) }))
		}, 502, "refused the connection"},
		"unhealthy": {func(l *lab, u *testUpstream) {
			setUnhealthy(u)
			l.setFleet(u)
		}, 503, "default/a is unhealthy (Unreachable)"},
		"unhealthy in a growing Pool": {func(l *lab, u *testUpstream) {
			setUnhealthy(u)
			u.Metadata.Pool = "shop"
			l.pools.set(poolIn(v1.PoolProgressing, "shop"))
			l.setFleet(u)
		}, 503, "default/a is unhealthy"},
		"replaced": {func(l *lab, u *testUpstream) {
			u.Status.Phase = v1.PhaseReplacing
			l.setFleet(u)
		}, 503, "default/a is Replacing"},
		"booting in a rollout": {func(l *lab, u *testUpstream) {
			u.Status.AwaitingProbe = true
			u.Metadata.Pool = "shop"
			l.pools.set(rollingOut("shop"))
			l.setFleet(u)
		}, 503, "default/a is waiting for its first probe"},
		"degraded Pool": {emptied(poolIn(v1.PoolDegraded, "shop")), 503, "pool default/shop has no usable member"},
		"stalled Pool":  {emptied(stalled), 503, "pool default/shop is Stalled (QuotaExceeded)"},
	} {
		t.Run(name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
				l.opts.Limits.SiteWait = longSiteWait
				u := l.upstream("a", working)
				before := u.Proxy
				l.start(u)
				require.Equal(t, "a", l.request(p, site, "").exit)
				loss.begin(l, u)
				test(t, l, p, loss, func() {
					u.Status = before.Status
					u.set(working)
					l.setReachable(u, true)
					l.setFleet(u)
				})
			})
		})
	}
}

func TestExitWait_EndsSoonAfterTheExitReturns(t *testing.T) {
	t.Parallel()
	eachExitLoss(t, func(t *testing.T, l *lab, p protocol, _ exitLoss, end func()) {
		first := l.send(p, "")
		advance(outageLength / 3)
		later := l.send(p, "session-cart")
		advance(2 * outageLength / 3)
		end()
		advance(resumeTime)
		assert.Equal(t, "a", answered(t, first).exit)
		assert.Equal(t, "a", answered(t, later).exit)
		for _, r := range l.latest(requestlog.Query{}) {
			assert.LessOrEqual(t, len(r.Attempts), 2, "a repeated failure is listed once")
		}
	})
}

func TestExitWait_NamesTheCauseAfterSiteWait(t *testing.T) {
	t.Parallel()
	eachExitLoss(t, func(t *testing.T, l *lab, p protocol, loss exitLoss, _ func()) {
		endRun := l.attach(new(runport.Port))
		got, took := l.timed(p, site, "")
		assert.Equal(t, []runlink.Miss{runlink.MissedWithoutExit}, missesOf(endRun()))
		got.assertRefused(t, loss.status, loss.cause)
		assert.GreaterOrEqual(t, took, longSiteWait)
		assert.LessOrEqual(t, took, longSiteWait+l.opts.Limits.AttemptTimeout)
	})
}

func TestExitWait_CoversAListThatIsTooLongToTry(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.View = nil
		l.opts.Pools = nil
		vendor := l.upstream("vendor", working)
		l.useList(logins(vendor, 5*maxTries)...)
		l.start()
		l.setReachable(vendor, false)
		time.AfterFunc(20*time.Second, func() { l.setReachable(vendor, true) })
		assert.Equal(t, "order", l.upload(http.MethodPost, "order").body)
		assert.Len(t, vendor.received(), 2, "the check of the login, and the request")
	})
}

func TestExitWait_ResumesAtTheSitesRateAndFetchesRobotsOnce(t *testing.T) {
	t.Parallel()
	for _, startsAfter := range []time.Duration{0, 10500 * time.Millisecond} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			const pages = 60
			l.opts.Limits.SiteWait = longSiteWait
			l.useSites(`[{match: "*", robots: obey, rate: 1, concurrency: 2}]`)
			exits := l.exits("a", "b", "c")
			l.start(exits...)
			setNetwork := func(up bool) {
				for _, u := range exits {
					l.setReachable(u, up)
				}
			}
			setNetwork(startsAfter > 0)
			var clients sync.WaitGroup
			for range pages {
				clients.Go(func() { assert.Equal(t, http.StatusOK, l.get("/page", "").status) })
			}
			advance(startsAfter)
			setNetwork(false)
			advance(outageLength)
			setNetwork(true)
			clients.Wait()

			assert.Len(t, l.fetches(), 1)
			assert.Len(t, l.visitsTo("/page"), pages)
			for _, gap := range l.gapsBetween("") {
				assert.GreaterOrEqual(t, gap, time.Second)
			}
			assert.LessOrEqual(t, l.failovers(), 2*len(exits), "an exit that is down gets one attempt a minute")
		})
	}
}

func TestExitWait_ForRobotsHoldsUpNoClientWithOtherExits(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		down := l.awsExit("down")
		l.setReachable(down, false)
		l.start(down, l.exits("a")[0])
		waiting := l.send(protocolHTTP, "provider-aws")
		advance(5 * time.Second)
		assert.Equal(t, "a", answered(t, l.send(protocolHTTP, "provider-local")).exit)
		require.Empty(t, waiting)
		advance(l.opts.Limits.SiteWait - 5*time.Second)
		answered(t, waiting).assertRefused(t, http.StatusBadGateway, "refused the connection")
	})
}

func TestExitWait_AsksANewExitForTheRobotsFileThatTheOldOneWasRefused(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey, rate: 0.2}]`)
		l.refuse(func(v visit) bool { return v.exit == "old" && strings.HasSuffix(v.url, "robots.txt") })
		exits := l.exits("old", "new")
		l.pools.set(poolIn(v1.PoolDegraded, "shop"))
		l.start(exits[0])
		require.Equal(t, "old", l.get("/page", "").exit)

		var clients sync.WaitGroup
		clients.Go(func() { assert.Equal(t, "new", l.get("/page", "").exit) })
		clients.Go(func() { l.get("/private", "").assertRefused(t, http.StatusForbidden, "rule=robots") })
		advance(time.Second)
		l.setFleet()
		advance(10 * time.Second)
		l.setFleet(exits[1])
		clients.Wait()
	})
}

func TestExitWait_AsksForTheProbeOfAnUnhealthyProxyOnceItAnswers(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		var probes atomic.Int32
		l.opts.Probe = func(context.Context, string, string) error {
			probes.Add(1)
			return nil
		}
		u := l.upstream("a", working)
		setUnhealthy(u)
		l.start(u)
		advance(10 * time.Second)
		require.Zero(t, probes.Load(), "no request waits")

		l.setReachable(u, false)
		done := l.send(protocolHTTP, "")
		advance(10 * time.Second)
		require.Zero(t, probes.Load(), "it is still down")

		l.setReachable(u, true)
		advance(3 * time.Second)
		assert.EqualValues(t, 1, probes.Load())
		assert.Equal(t, http.StatusServiceUnavailable, (<-done).status, "only the fleet puts it back in service")
	})
}

func TestExitWait_StaysOutOfTheWay(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		prepare func(*lab, *testUpstream)
		status  int
	}{
		"a wrong login":   {func(_ *lab, u *testUpstream) { u.set(respondsStatus(407)) }, 502},
		"an unknown name": {func(_ *lab, u *testUpstream) { u.set(squidError(503, "ERR_DNS_FAIL")) }, 502},
		"a hang-up":       {func(_ *lab, u *testUpstream) { u.set(hangsUp) }, 502},
		"a held proxy":    {func(_ *lab, u *testUpstream) { u.Status.Held = true }, 503},
		"a deleted proxy": {func(_ *lab, u *testUpstream) { u.Status.Phase = v1.PhaseDeleting }, 503},
		"a blocked proxy": {func(_ *lab, u *testUpstream) { u.Status = v1.ProxyStatus{Phase: v1.PhaseBlocked} }, 503},
		"a proxy that is not selected": {func(_ *lab, u *testUpstream) {
			setUnhealthy(u)
			u.Spec.Provider = "aws"
		}, 503},
		"a banned proxy": {func(l *lab, u *testUpstream) {
			setUnhealthy(u)
			l.ban(u, site)
		}, 503},
		"a Pool scaled to 0": {func(l *lab, u *testUpstream) {
			setUnhealthy(u)
			u.Metadata.Pool = "shop"
			pool := poolIn(v1.PoolDegraded, "shop")
			pool.Spec.Replicas = new(0)
			l.pools.set(pool)
		}, 503},
		"a spent budget": {func(l *lab, u *testUpstream) {
			l.setReachable(u, false)
			l.spend(providerBudget("local"))
		}, 403},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				u := l.upstream("a", working)
				l.start()
				row.prepare(l, u)
				l.setFleet(u)
				for range 2 {
					assert.Equal(t, row.status, answered(t, l.send(protocolConnect, "provider-local")).status)
				}
			})
		})
	}
}

func TestExitWait_KeepsADeadHostCheap(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		a := l.upstream("a", working)
		l.start(a, l.upstream("down", nil))
		require.Equal(t, "a", l.request(p, site, "").exit)

		a.set(squidError(503, "ERR_DNS_FAIL"))
		got, took := l.timed(p, "never-reached.invalid", "")
		got.assertRefused(t, http.StatusBadGateway, "DNS")
		assert.Zero(t, took)

		a.set(squidError(503, "ERR_CONNECT_FAIL"))
		answered(t, l.send(p, "")).assertRefused(t, http.StatusBadGateway, "default/a")

		a.set(failsFor(squidError(503, "ERR_DNS_FAIL"), site))
		done := l.send(p, "")
		advance(time.Millisecond)
		require.Equal(t, "a", l.request(p, otherSite, "").exit, "so the exit has its network")
		advance(time.Second)
		answered(t, done).assertRefused(t, http.StatusBadGateway, "DNS")

		advance(10 * time.Minute)
		answered(t, l.send(p, "")).assertRefused(t, http.StatusBadGateway, "DNS")
	})
}

func TestExitWait_RepeatsNoPostThatWasSent(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		u := l.upstream("a", httpProxy(func(u *testUpstream, _ net.Conn, _ *http.Request) { l.setReachable(u, false) }))
		l.start(u)
		time.AfterFunc(5*time.Second, func() { l.setReachable(u, true) })
		assert.Equal(t, http.StatusBadGateway, l.upload(http.MethodPost, "").status)
		assert.Len(t, u.received(), 1)
	})
}

func TestExitWait_FollowsEdits(t *testing.T) {
	t.Parallel()
	for cause, edit := range map[string]func(*lab){
		"rule=deny":      func(l *lab) { l.editSites(fmt.Sprintf("[{match: %s, deny: true}]", site)) },
		"rule=budget":    func(l *lab) { l.spend(providerBudget("local")) },
		"no ready proxy": func(l *lab) { l.setFleet() },
	} {
		simulate(t, func(t *testing.T, l *lab) {
			l.start(l.upstream("a", nil))
			done := l.send(protocolHTTP, "")
			advance(5 * time.Second)
			edit(l)
			advance(time.Second)
			assert.Contains(t, answered(t, done).header.Get("Proxy-Status"), cause)
		})
	}
}

func TestExitWait_IsNotEndedByTheSpentBudgetOfAnotherProvider(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		spent := l.awsExit("spent")
		u := l.upstream("a", working)
		setUnhealthy(u)
		l.start(spent, u)
		l.spend(providerBudget("aws"))
		done := l.send(protocolHTTP, "")
		advance(10 * time.Second)
		u.Status.Healthy = new(true)
		l.setFleet(spent, u)
		assert.Equal(t, "a", answered(t, done).exit)
	})
}

func TestExitWait_LosesNothingAndBlamesNoSiteWhileTheExitsAreOffline(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.Limits.SiteWait = longSiteWait
		l.useSites(`[{match: "*", rate: 1}]`)
		exits := l.upstreams(working, "a", "b")
		l.start(exits...)
		require.NotEmpty(t, l.get("/", "").exit)
		for _, u := range exits {
			u.set(httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
				<-time.After(3 * time.Second) // so that some attempts fail after the network has returned
				_, _ = fmt.Fprint(c, "HTTP/1.1 503 Error\r\nX-Squid-Error: ERR_CONNECT_FAIL 101\r\nConnection: close\r\n\r\n")
			}))
		}

		var clients sync.WaitGroup
		for range 8 {
			clients.Go(func() { assert.NotEmpty(t, l.get("/", "").exit) })
		}
		advance(10 * time.Second)
		clients.Go(func() { assert.NotEmpty(t, l.request(protocolHTTP, otherSite, "").exit, "a host that is new") })
		advance(outageLength)
		for _, u := range exits {
			u.set(working)
		}
		clients.Wait()

		failures := l.siteView().Failures
		assert.NotZero(t, failures["exitError"])
		assert.Zero(t, failures["siteError"])
	})
}
