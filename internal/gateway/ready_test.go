package gateway

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

// exitWait is a call of AwaitExit.
type exitWait struct {
	mu       sync.Mutex
	progress []string
	done     bool
	warning  string
	err      error
}

func (l *lab) awaitExit(port *runport.Port) *exitWait {
	w := new(exitWait)
	go func() {
		warning, err := l.AwaitExit(l.t.Context(), port, func(text, cause string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.progress = append(w.progress, text+cause)
		})
		w.mu.Lock()
		defer w.mu.Unlock()
		w.done = true
		w.warning = warning
		w.err = err
	}()
	return w
}

// after returns a copy of w, once d has passed.
func (w *exitWait) after(d time.Duration) *exitWait {
	advance(d)
	w.mu.Lock()
	defer w.mu.Unlock()
	return &exitWait{progress: w.progress, done: w.done, warning: w.warning, err: w.err}
}

func TestAwaitExit_WakesAPoolAndWaitsForItsMember(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.pools.set(poolIn(v1.PoolIdle, "news"), poolIn(v1.PoolIdle, "shop"))
		other := l.member("news", "n")
		l.start(other)
		w := l.awaitExit(&runport.Port{User: "pool-shop"})
		require.False(t, w.after(time.Second).done)
		assert.Equal(t, []string{"shop"}, l.pools.reports())

		l.pools.set(poolIn(v1.PoolProgressing, "shop"))
		require.False(t, w.after(10*time.Minute).done)
		l.setFleet(other, l.member("shop", "a"))
		got := w.after(time.Second)
		require.True(t, got.done)
		require.NoError(t, got.err)
		assert.Equal(t, "after 0s: pool default/shop: Idle, 0 of 0 ready", got.progress[0])
		assert.Equal(t, "after 31s: pool default/shop: Progressing, 0 of 0 ready", got.progress[2])
	})
}

func TestAwaitExit_DoesNotTrustTheStatusOfAnExit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		probed := make(chan string, 100)
		l.opts.Probe = func(_ context.Context, _, name string) error {
			probed <- name
			return nil
		}
		gone := l.upstream("a", working)
		l.setReachable(gone, false)
		l.start(gone)
		w := l.awaitExit(new(runport.Port))
		got := w.after(5 * time.Minute)
		require.False(t, got.done)
		assert.Contains(t, got.progress[0], "no exit has answered yet")
		assert.Equal(t, "a", <-probed)

		l.setReachable(gone, true)
		got = w.after(2 * pingRetryDelay)
		assert.True(t, got.done)
		assert.NoError(t, got.err)
	})
}

func TestAwaitExit_FailsOnlyIfNothingIsOnItsWay(t *testing.T) {
	t.Parallel()
	proxyIn := func(phase v1.Phase) func(*lab) {
		return func(l *lab) {
			u := l.upstream("a", working)
			u.Status = v1.ProxyStatus{Phase: phase}
			l.setFleet(u)
		}
	}
	for name, row := range map[string]struct {
		arrange func(*lab)
		user    string
		want    string // empty if the wait goes on
	}{
		"an empty fleet": {arrange: func(*lab) {}, want: "has no Pool, proxy or list entry"},
		"a stalled Pool": {arrange: func(l *lab) { l.pools.set(poolIn(v1.PoolStalled, "shop")) }, want: "shop: Stalled"},
		"a Pool that deletes a bad guest first": {arrange: func(l *lab) {
			l.pools.set(poolIn(v1.PoolStalled, "shop"))
			bad := l.member("shop", "a")
			bad.Status = v1.ProxyStatus{Phase: v1.PhaseDeleting}
			l.setFleet(bad)
		}},
		"a blocked proxy":  {arrange: proxyIn(v1.PhaseBlocked), want: "no exit is ready or starting"},
		"a starting proxy": {arrange: proxyIn(v1.PhaseProvisioning)},
		"another's proxy":  {arrange: proxyIn(v1.PhaseProvisioning), user: "pool-news", want: "--user and --token allow"},
		"an unknown fleet": {arrange: func(l *lab) { l.fleet.Store(nil) }},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.start()
				row.arrange(l)
				w := l.awaitExit(&runport.Port{User: row.user})
				require.False(t, w.after(hopelessAfter-time.Second).done, "the gateway's view may lag")
				got := w.after(time.Minute)
				require.Equal(t, row.want != "", got.done)
				if got.done {
					assert.ErrorContains(t, got.err, row.want)
				}
			})
		})
	}
}

func TestAwaitExit_GivesUpOnAListOnlyAfterTryingEachEntry(t *testing.T) {
	t.Parallel()
	for name, hasWorking := range map[string]bool{"all dead": false, "one works": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				var entries []*testUpstream
				var lines []string
				for range 60 {
					u := l.upstream("entry", working)
					l.setReachable(u, false)
					entries = append(entries, u)
					lines = append(lines, "http://"+u.addr)
				}
				l.useList(lines...)
				l.start()
				for _, u := range entries {
					isLast := u.addr == l.balancer.Candidates()[len(entries)-1].Addr
					l.setReachable(u, isLast && hasWorking)
				}
				got := l.awaitExit(new(runport.Port)).after(2 * time.Minute)
				require.True(t, got.done)
				if hasWorking {
					assert.NoError(t, got.err)
				} else {
					assert.ErrorContains(t, got.err, "check the proxies in gateway.upstreamsFile")
				}
			})
		})
	}
}

func TestAwaitExit_WarnsOfAnInheritedPause(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*"}]`)
		l.start(l.upstream("a", siteThat(func(string, *http.Request) string { return "429 Slow\r\nRetry-After: 600" })))
		l.request(protocolHTTP, site, "")
		warning := l.awaitExit(new(runport.Port)).after(time.Second).warning
		assert.Equal(t, site+" has asked for a pause, which ends in 10 minutes", warning)
	})
}

func TestAwaitExit_RefusesAWrongTokenOrUserName(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useTokens("reader: scopes: [read]", "team: scopes: [gateway], namespaces: [team]")
		l.start(l.upstream("a", working))
		for want, port := range map[string]*runport.Port{
			"--token names no token":    {Token: "secret-team"},
			"lacks the scope gateway":   {Token: "reader"},
			"may not use the namespace": {Token: "team", User: "namespace-default"},
			"unknown key":               {User: "country-de"},
		} {
			err := l.awaitExit(port).after(0).err
			require.ErrorContains(t, err, want)
			assert.NotContains(t, err.Error(), "secret-")
		}
	})
}

func TestAwaitExit_FailsUnderASpentBudgetAndWakesNothing(t *testing.T) {
	t.Parallel()
	for name, spent := range map[string]budget.Budget{"token": tokenBudget("shop"), "provider": providerBudget("aws")} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.useTokens("shop: scopes: [gateway]")
				l.pools.set(awsPool(v1.PoolIdle, "shop"))
				l.start()
				l.spend(spent)
				got := l.awaitExit(&runport.Port{Token: "shop"}).after(time.Second)
				require.ErrorContains(t, got.err, "is spent until")
				assert.Empty(t, l.pools.reports())
			})
		})
	}
}

func TestAwaitExit_WarnsOfABudgetThatARenameHasReopened(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.member("news", "a"))
		l.spend(providerBudget("former"))
		l.opts.Budgets = []budget.Budget{providerBudget("local"), tokenBudget("shop")}
		l.Reconfigure(l.opts.Settings)
		got := l.awaitExit(new(runport.Port)).after(time.Second)
		require.NoError(t, got.err)
		assert.Contains(t, got.warning, "for provider local may not hold: it does not count the 1.07GB that provider former")
		assert.NotContains(t, got.warning, "shop")
	})
}

func TestCheckExits_NeedsAnAnswerFromEachExit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.pools.set(poolIn(v1.PoolReady, "shop"))
		first := l.member("shop", "a")
		second := l.member("shop", "b")
		single := l.upstream("c", working)
		l.start(first, single)
		pool := supervision.Exits{Namespace: "default", Pool: "shop", Count: 2}
		require.Equal(t, "waiting for the gateway …", l.CheckExits(t.Context(), pool))
		require.True(t, l.Busy(), "an idle view would lag")

		l.setReachable(second, false)
		l.setFleet(first, second, single)
		require.Contains(t, l.CheckExits(t.Context(), pool), "the gateway reaches 1 of 2 (")
		l.setReachable(second, true)
		require.Empty(t, l.CheckExits(t.Context(), pool))

		proxy := supervision.Exits{Namespace: "default", Proxy: "c", Count: 1}
		require.Empty(t, l.CheckExits(t.Context(), proxy))
		l.setReachable(single, false)
		advance(time.Minute) // for which its last answer counts
		require.Contains(t, l.CheckExits(t.Context(), proxy), "reaches 0 of 1")
	})
}

func TestCheckExits_LetsAPoolSleep(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start()
		pool := supervision.Exits{Namespace: "default", Pool: "shop"}
		require.NotEmpty(t, l.CheckExits(t.Context(), pool), "a request could not wake it yet")
		l.pools.set(poolIn(v1.PoolIdle, "shop"))
		require.Empty(t, l.CheckExits(t.Context(), pool))
		require.Empty(t, l.CheckExits(t.Context(), supervision.Exits{}))
		advance(time.Minute)
		require.Empty(t, l.pools.reports())
	})
}

func TestCheckExits_WaitsForAnyExitOnlyIfOneIsExpected(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start()
		missing := func() string { return l.CheckExits(t.Context(), supervision.Exits{}) }
		require.Empty(t, missing())
		require.NotEmpty(t, l.CheckExits(t.Context(), supervision.Exits{Count: 1}))
		stalled := poolIn(v1.PoolStalled, "shop")
		stalled.Status.DesiredReplicas = 2
		l.pools.set(stalled)
		require.NotEmpty(t, missing(), "pool.yaml need not have the Pool")
		l.pools.set()
		l.fleet.Store(nil)
		require.NotEmpty(t, missing(), "the fleet is unknown")

		starting := l.upstream("a", working)
		starting.Status = v1.ProxyStatus{Phase: v1.PhaseProvisioning}
		l.setFleet(starting)
		require.NotEmpty(t, missing())
		held := l.upstream("b", working)
		held.Status.Held = true
		l.setFleet(held)
		require.Empty(t, missing())

		exit := l.upstream("c", working)
		l.setReachable(exit, false)
		l.setFleet(exit)
		require.Contains(t, missing(), "no exit has answered yet")
		l.setReachable(exit, true)
		require.Empty(t, missing())
	})
}

func TestCheckExits_DoesNotWaitForASpentProvider(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		exit := l.awsExit("a")
		l.setReachable(exit, false)
		l.start(exit)
		l.spend(providerBudget("aws"))
		require.Empty(t, l.CheckExits(t.Context(), supervision.Exits{Namespace: "default", Proxy: "a", Count: 1}))
		require.Empty(t, l.CheckExits(t.Context(), supervision.Exits{Count: 1}))
	})
}

func TestCheckExits_SpendsLittleOfTheBudgetWhileOneExitIsSilent(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.pools.set(poolIn(v1.PoolReady, "shop"))
		silent := l.member("shop", "b")
		l.setReachable(silent, false)
		limit := providerBudget("local")
		limit.Bytes = 5000 // enough for a ping each minute, but not for one each second
		l.opts.Budgets = []budget.Budget{limit}
		l.start(l.member("shop", "a"), silent)
		pool := supervision.Exits{Namespace: "default", Pool: "shop", Count: 2}
		for range 600 {
			require.Contains(t, l.CheckExits(t.Context(), pool), "reaches 1 of 2")
		}
		require.Nil(t, l.Gateway.opts.Ledger.Refusal(limit.Subject))
	})
}
