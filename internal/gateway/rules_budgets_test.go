package gateway

import (
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

const spentBytes = 1 << 30

func providerBudget(name string) budget.Budget {
	return budget.Budget{Subject: usage.Subject{Provider: name}, Bytes: spentBytes, Per: budget.PerDay}
}

func tokenBudget(name string) budget.Budget {
	return budget.Budget{Subject: usage.Subject{Token: name}, Bytes: spentBytes, Per: budget.PerDay}
}

// spend sets a budget, and lets another gateway use it up.
func (l *lab) spend(b budget.Budget) {
	l.opts.Budgets = append(l.opts.Budgets, b)
	l.Reconfigure(l.opts.Settings)
	key := usage.Key{Subject: b.Subject, Day: usage.DayOf(time.Now()), Writer: "other"}
	l.Gateway.opts.Ledger.Merge(usage.Record{{Key: key, Bytes: b.Bytes}})
}

// raiseBudgets doubles every budget.
func (l *lab) raiseBudgets() {
	var raised []budget.Budget
	for _, b := range l.opts.Budgets {
		b.Bytes *= 2
		raised = append(raised, b)
	}
	l.opts.Budgets = raised
	l.Reconfigure(l.opts.Settings)
}

func (l *lab) awsExit(name string) *testUpstream {
	u := l.upstream(name, working)
	u.Spec.Provider = "aws"
	return u
}

func awsPool(phase v1.PoolPhase, name string) v1.Pool {
	p := poolIn(phase, name)
	p.Spec.Template.Spec.Provider = "aws"
	return p
}

func TestSpentToken_IsRefusedUntilItsBudgetIsRaised(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("one: scopes: [gateway]", "two: scopes: [gateway]")
		l.pools.set(poolIn(v1.PoolIdle, "shop"))
		a := l.upstream("a", working)
		l.start(a)
		l.spend(tokenBudget("one"))
		l.request(p, site, "x:secret-one").assertRule(t, v1.RuleBudget, "")
		l.request(p, site, "pool-shop:secret-one").assertRule(t, v1.RuleBudget, "")
		assert.Empty(t, a.received())
		assert.Empty(t, l.pools.reports())
		assert.Equal(t, "a", l.request(p, site, "x:secret-two").exit)
		l.raiseBudgets()
		assert.Equal(t, "a", l.request(p, site, "x:secret-one").exit)
	})
}

func TestSpentProvider_LeavesTheSelection(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		aws := l.awsExit("aws")
		l.start(aws)
		require.Equal(t, "aws", l.exit("session-ann"))
		l.setFleet(aws, l.upstream("local", working))
		l.spend(providerBudget("aws"))
		assert.Equal(t, map[string]int{"local": 4}, l.exitsFor(p, site, 4))
		assert.Equal(t, "local", l.exit("session-ann"))
		l.request(p, site, "provider-aws").assertRule(t, v1.RuleBudget, "")
		assert.Equal(t, map[string]string{"default/aws": "budget", "default/local": ""}, l.reasons())
		assert.Len(t, aws.received(), 1)

		l.raiseBudgets()
		assert.Equal(t, map[string]int{"aws": 2, "local": 2}, l.exitsFor(p, site, 4))
		assert.Equal(t, "local", l.exit("session-ann"))
	})
}

func TestSpentProvider_WakesOnlyPoolsWithAnotherProvider(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		mixed, running := poolIn(v1.PoolIdle, "mixed"), poolIn(v1.PoolReady, "running")
		mixed.Spec.Spread = []v1.SpreadEntry{{Provider: "aws"}, {Provider: "local"}}
		running.Spec.Spread = mixed.Spec.Spread
		l.pools.set(awsPool(v1.PoolIdle, "asleep"), mixed, running)
		aws := l.awsExit("aws")
		aws.Metadata.Pool = "running"
		l.start(aws)
		l.spend(providerBudget("aws"))
		for _, user := range []string{"pool-asleep", "provider-aws", "pool-running"} {
			answered(t, l.send(p, user)).assertRule(t, v1.RuleBudget, "")
		}
		assert.Empty(t, l.pools.reports())

		done := l.send(p, "")
		advance(5 * time.Second)
		assert.Contains(t, l.pools.reports(), "mixed")
		assert.NotContains(t, l.pools.reports(), "asleep")
		l.setFleet(aws, l.member("mixed", "local"))
		assert.Equal(t, "local", (<-done).exit)
	})
}

func TestSpentProvider_WakesNoPoolForTheRegionOfItsMembers(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		mixed := poolIn(v1.PoolIdle, "mixed")
		mixed.Spec.Spread = []v1.SpreadEntry{{Provider: "aws"}, {Provider: "local"}}
		mixed.Status.Places = []v1.Place{{Provider: "aws", Region: "us"}, {Provider: "local", Region: "home"}}
		l.pools.set(mixed)
		l.start()
		l.spend(providerBudget("aws"))
		answered(t, l.send(protocolConnect, "region-us")).assertRule(t, v1.RuleBudget, "")
		assert.Empty(t, l.pools.reports())

		done := l.send(protocolConnect, "region-home")
		advance(time.Second)
		assert.Equal(t, []string{"mixed"}, l.pools.reports())
		member := l.member("mixed", "local")
		member.Spec.Placement = v1.Placement{}
		member.Status.Region = "home"
		l.setFleet(member)
		assert.Equal(t, "local", answered(t, done).exit)
	})
}

func TestSpentProvider_RequestWaitsForTheMembersOfAReadyPool(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.pools.set(poolIn(v1.PoolReady, "shop"))
		l.start(l.awsExit("aws"))
		l.spend(providerBudget("aws"))
		done := l.send(protocolHTTP, "")
		advance(2 * time.Second)
		l.setFleet(l.member("shop", "local"))
		assert.Equal(t, "local", (<-done).exit)
	})
}

// A crawler drops a URL for good after a 403, and the saved copy of the fleet may lack an exit that can serve it.
func TestSpentProvider_RequestWaitsForTheFleetToLoad(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		aws := l.awsExit("aws")
		l.start(aws)
		saved := *l.fleet.Load()
		saved.Restored = true
		l.fleet.Store(&saved)
		l.spend(providerBudget("aws"))
		done := l.send(p, "")
		advance(2 * maintenanceInterval)
		l.setFleet(aws, l.upstream("local", working))
		assert.Equal(t, "local", (<-done).exit)
	})
}

func TestSpentList_GetsNoProbesOrPings(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.HealthTarget = healthTarget
		vendor, down := l.upstream("vendor", working), l.upstream("down", nil)
		l.useList(vendor.addr, down.addr)
		l.start()
		advance(2 * time.Second)
		require.Len(t, vendor.received(), 1)
		require.Len(t, l.ejected(), 1)

		l.spend(providerBudget("static"))
		down.set(working)
		l.setReachable(down, true)
		advance(3 * listProbeInterval)
		l.request(protocolHTTP, site, "").assertRule(t, v1.RuleBudget, "")
		assert.Len(t, vendor.received(), 1)
		assert.Len(t, l.ejected(), 1, "a ping would have readmitted it")

		l.raiseBudgets()
		advance(2 * time.Second)
		assert.Len(t, vendor.received(), 2)
		assert.Empty(t, l.ejected())
	})
}

func eachSubject(t *testing.T, test func(*testing.T, *lab, budget.Budget)) {
	for name, b := range map[string]budget.Budget{"token": tokenBudget("one"), "provider": providerBudget("local")} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.useTokens("one: scopes: [gateway]", "two: scopes: [gateway]")
				test(t, l, b)
			})
		})
	}
}

func TestSpentBudget_CutsTransfersWithinASecond(t *testing.T) {
	t.Parallel()
	eachSubject(t, func(t *testing.T, l *lab, b budget.Budget) {
		streaming := l.member("streaming", "streaming")
		streaming.set(streams)
		l.start(l.member("echo", "echo"), streaming, l.awsExit("aws"))
		cut, kept := l.openTunnel("pool-echo:secret-one"), l.openTunnel("provider-aws:secret-two")
		download := l.startDownload("Proxy-Authorization: " + login{"pool-streaming", "secret-one"}.basic() + "\r\n")
		l.spend(b)
		advance(maintenanceInterval)
		assert.Equal(t, 1, l.underWay())
		assert.False(t, cut.echoes())
		assert.True(t, kept.echoes())
		_, err := io.ReadAll(download)
		assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
		assert.Empty(t, l.ejected())
	})
}

// Real sockets let a tunnel use splice, and the gateway's own count spends the budget.
func TestSpentBudget_EndsAnEndlessDownloadOnSockets(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: moves megabytes")
	}
	for _, p := range []protocol{protocolConnect, protocolHTTP} {
		t.Run(string(p), func(t *testing.T) {
			l := newLab(t)
			small := providerBudget("local")
			small.Bytes = 1 << 20
			l.opts.Budgets = []budget.Budget{small}
			l.start(l.upstream("a", httpProxy(func(_ *testUpstream, c net.Conn, _ *http.Request) {
				_, err := io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\nstart\n")
				for piece := make([]byte, 64<<10); err == nil; <-time.After(time.Millisecond) {
					_, err = c.Write(piece)
				}
			})))
			var download io.Reader
			if p == protocolConnect {
				download = l.openTunnel("").reader
			} else {
				download = l.startDownload("")
			}
			_, err := io.Copy(io.Discard, download)
			require.Error(t, err, "the end looks like that of a complete transfer")
			l.request(p, site, "").assertRule(t, v1.RuleBudget, "")
			assert.Empty(t, l.ejected())
		})
	}
}

func TestSpentBudget_RefusesWaitingRequests(t *testing.T) {
	t.Parallel()
	eachSubject(t, func(t *testing.T, l *lab, b budget.Budget) {
		l.useSites(`[{match: shop.invalid, rate: 0.05}]`)
		l.pools.set(poolIn(v1.PoolProgressing, "slow"))
		a := l.member("a", "a")
		l.start(a)
		l.request(protocolHTTP, site, "x:secret-one")
		forTurn, forPool := l.send(protocolHTTP, "x:secret-one"), l.send(protocolConnect, "pool-slow:secret-one")
		l.spend(b)
		advance(maintenanceInterval)
		answered(t, forTurn).assertRule(t, v1.RuleBudget, "")
		answered(t, forPool).assertRule(t, v1.RuleBudget, "")
		assert.Len(t, a.received(), 1)
	})
}

func TestSpentProvider_LetsAClientRepeatWhatAnotherExitCanServe(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		aws := l.awsExit("aws")
		aws.set(hangs)
		l.start(aws)
		anyExit, onlyAWS := l.send(p, ""), l.send(p, "provider-aws")
		l.setFleet(aws, l.upstream("local", working))
		l.spend(providerBudget("aws"))
		advance(maintenanceInterval)
		answered(t, anyExit).assertRefused(t, http.StatusServiceUnavailable, "retry, to get another exit")
		answered(t, onlyAWS).assertRule(t, v1.RuleBudget, "")
	})
}

func TestUnknownUsage_RefusesOnlyAfterTheWait(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		ledger := budget.NewLedger(budget.Options{
			Writer: "own", InTemporal: true, Logger: l.opts.Logger, Metrics: prometheus.NewRegistry(),
		})
		l.opts.Ledger = ledger
		l.opts.Budgets = []budget.Budget{providerBudget("local")}
		l.start(l.upstream("a", working))
		early := l.send(protocolHTTP, "")
		advance(l.opts.Limits.WakeTimeout - 3*time.Second)
		late := l.send(protocolHTTP, "")
		advance(5 * time.Second)
		refused := answered(t, early)
		refused.assertRefused(t, http.StatusServiceUnavailable, "is unknown")
		assert.NotContains(t, refused.header.Get("Proxy-Status"), "rule=", "a crawler must try again")
		ledger.Complete(nil)
		assert.Equal(t, "a", (<-late).exit)
	})
}

func TestSpentProvider_OfAPoolEndsNoRequestThatWaitsWithAnotherExit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: shop.invalid, rate: 0.2}]`)
		l.pools.set(poolIn(v1.PoolIdle, "shop"))
		l.start(l.awsExit("other"))
		l.spend(providerBudget("local"))
		for range 2 {
			assert.Equal(t, "other", l.request(protocolHTTP, site, "").exit)
		}
	})
}
