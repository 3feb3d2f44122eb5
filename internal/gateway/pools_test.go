package gateway

import (
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

// answered returns the response to a request that must not be waiting.
func answered(t *testing.T, done <-chan response) response {
	t.Helper()
	synctest.Wait()
	require.Len(t, done, 1, "the request is still waiting")
	return <-done
}

func TestPool_KeySelectsMembers(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.member("shop", "s1"), l.member("shop", "s2"), l.member("news", "n1"), l.upstream("single", working))
		assert.Equal(t, map[string]int{"s1": 2, "s2": 2}, l.countExits(4, "pool-shop"))
		assert.Equal(t, map[string]int{"s1": 1, "s2": 1, "n1": 1, "single": 1}, l.countExits(4, ""))
	})
}

func TestPool_RequestsWakeItOnceAndWait(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.pools.set(poolIn(v1.PoolIdle, "news"), poolIn(v1.PoolIdle, "shop"))
		single := l.upstream("single", working)
		l.start(single)
		var waiting []<-chan response
		for range 50 {
			waiting = append(waiting, l.send(p, "pool-shop"))
		}
		// The Pool's status can run ahead of the list of proxies.
		for _, phase := range []v1.PoolPhase{v1.PoolProgressing, v1.PoolReady} {
			l.pools.set(poolIn(v1.PoolIdle, "news"), poolIn(phase, "shop"))
			advance(l.opts.Limits.HeaderTimeout + time.Second)
		}
		l.setFleet(single, l.member("shop", "s1"))
		for _, done := range waiting {
			assert.Equal(t, "s1", answered(t, done).exit)
		}
		assert.Equal(t, []string{"shop"}, l.pools.reports())
	})
}

// placedPool is a Pool that names no region, and whose members have run in the given ones.
func placedPool(phase v1.PoolPhase, regions ...string) v1.Pool {
	p := poolIn(phase, "shop")
	for _, region := range regions {
		p.Status.Places = append(p.Status.Places, v1.Place{Provider: p.Spec.Template.Spec.Provider, Region: region})
	}
	return p
}

func TestPool_WakesForTheRegionOfItsLastMembers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		user string
		pool v1.Pool
	}{
		"region alone":             {"region-asia", placedPool(v1.PoolIdle, "asia")},
		"pool and region":          {"pool-shop,region-asia", placedPool(v1.PoolIdle, "asia")},
		"idle since an upgrade":    {"pool-shop,region-asia", placedPool(v1.PoolIdle)},
		"before its first members": {"region-asia", placedPool(v1.PoolProgressing)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, l *lab) {
				l.pools.set(c.pool)
				l.start()
				done := l.send(protocolConnect, c.user)
				advance(time.Second)
				l.pools.set(placedPool(v1.PoolReady, "asia"))
				advance(time.Second)
				member := l.member("shop", "s1")
				member.Spec.Placement = v1.Placement{}
				member.Status.Region = "asia"
				l.setFleet(member)
				assert.Equal(t, "s1", answered(t, done).exit)
				assert.Equal(t, []string{"shop"}, l.pools.reports())
			})
		})
	}
}

func TestPool_NeitherWakesNorHoldsARequestForAnotherRegion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		user string
		pool v1.Pool
	}{
		"idle elsewhere":        {"pool-shop,region-asia", placedPool(v1.PoolIdle, "us")},
		"ready elsewhere":       {"pool-shop,region-asia", placedPool(v1.PoolReady, "us")},
		"ready since upgrade":   {"pool-shop,region-asia", placedPool(v1.PoolReady)},
		"provider reports none": {"pool-shop,region-asia", placedPool(v1.PoolIdle, "")},
		"idle since an upgrade": {"region-asia", placedPool(v1.PoolIdle)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, l *lab) {
				l.pools.set(c.pool)
				l.start()
				answered(t, l.send(protocolConnect, c.user)).assertRefused(t, http.StatusServiceUnavailable, "no ready proxy")
				assert.Empty(t, l.pools.reports())
			})
		})
	}
}

func TestPool_WaitEndsWith503(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.opts.Limits.WakeTimeout = 7 * time.Second
		l.pools.set(poolIn(v1.PoolProgressing, "shop"))
		l.start()
		done := l.send(p, "pool-shop")
		advance(6 * time.Second)
		require.Empty(t, done)
		advance(time.Second)
		r := answered(t, done)
		r.assertRefused(t, http.StatusServiceUnavailable, "gateway.wakeTimeout")
		if p == protocolSOCKS {
			assert.ErrorContains(t, r.socksErr, "network unreachable")
		}

		done = l.send(p, "pool-shop")
		l.pools.set(poolIn(v1.PoolDeleting, "shop"))
		answered(t, done).assertRefused(t, http.StatusServiceUnavailable, "no ready proxy")
	})
}

func TestPool_FailsAtOnceIfNoMemberWillCome(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start()
		empty := poolIn(v1.PoolIdle, "shop")
		empty.Spec.Replicas = new(0)
		for _, pool := range []v1.Pool{empty, poolIn(v1.PoolDeleting, "shop")} {
			l.pools.set(pool)
			answered(t, l.send(protocolConnect, "pool-shop")).assertRefused(t, http.StatusServiceUnavailable, "no ready proxy")
		}
		l.pools.set(poolIn(v1.PoolIdle, "shop"))
		l.fleet.Store(&fleetview.State{Snapshot: new(fleetview.Snapshot), Stale: true, Age: 2 * time.Hour})
		answered(t, l.send(protocolConnect, "pool-shop")).assertRefused(t, http.StatusServiceUnavailable, "Temporal")
	})
}

func TestPool_RefusedRequestsWakeNothing(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("crawler: scopes: [gateway]", "reader: scopes: [read]")
		l.pools.set(poolIn(v1.PoolIdle, "shop"))
		l.start()
		for _, userinfo := range []string{"pool-shop", "pool-shop:wrong", "pool-shop:secret-reader"} {
			assert.NotEqual(t, http.StatusOK, answered(t, l.send(p, userinfo)).status)
		}
		l.request(p, "127.0.0.1", "pool-shop:secret-crawler").assertRefused(t, http.StatusForbidden, "private address")
		assert.Empty(t, l.pools.reports())
	})
}

func TestPool_JustAppliedIsWaitedFor(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.start()
		done := l.send(p, "pool-shop")
		l.pools.set(poolIn(v1.PoolProgressing, "shop"))
		advance(2 * newPoolTimeout)
		l.setFleet(l.member("shop", "s1"))
		assert.Equal(t, "s1", answered(t, done).exit)
	})
}

func TestPool_HiddenLooksLikeUnknown(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("labels: scopes: [gateway], labels: team=news", "namespaces: scopes: [gateway], namespaces: [other]")
		l.pools.set(poolIn(v1.PoolReady, "awake"), poolIn(v1.PoolIdle, "shop"))
		l.start(l.member("awake", "a1"))
		for _, password := range []string{":secret-labels", ":secret-namespaces"} {
			unknown := answered(t, l.send(p, "any"+password))
			unknown.assertRefused(t, http.StatusServiceUnavailable, "no ready proxy")
			unknown.header.Del("Date")
			for _, user := range []string{"pool-none", "pool-shop", "pool-awake"} {
				done := l.send(p, user+password)
				advance(newPoolTimeout - time.Millisecond)
				require.Empty(t, done)
				advance(time.Millisecond)
				got := answered(t, done)
				got.header.Del("Date")
				assert.Equal(t, unknown, got)
			}
		}
		assert.Empty(t, l.pools.reports())
	})
}

func TestPool_RequestWithoutKeyWakesOnlyAsLastResort(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		remote := poolIn(v1.PoolIdle, "remote")
		remote.Spec.Template.Spec.Provider = "gcp"
		l.pools.set(poolIn(v1.PoolReady, "news"), remote, poolIn(v1.PoolIdle, "shop"))
		n1 := l.member("news", "n1")
		l.start(n1)
		assert.Equal(t, "n1", l.request(p, site, "provider-local").exit)
		assert.Equal(t, []string{"news"}, l.pools.reports())

		l.ban(n1, site)
		done := l.send(p, "provider-local")
		assert.Equal(t, []string{"news", "shop"}, l.pools.reports())
		l.setFleet(n1, l.member("shop", "s1"))
		assert.Equal(t, "s1", answered(t, done).exit)
	})
}

func TestPool_WakesWhenOnlyEjectedUpstreamsRemain(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.pools.set(poolIn(v1.PoolIdle, "shop"))
		l.start(l.upstream("dead", nil))
		l.request(protocolConnect, site, "").assertRefused(t, http.StatusBadGateway, "connection_refused")
		assert.Equal(t, []string{"shop"}, l.pools.reports())
	})
}

func TestPool_OpenTunnelCountsAsUse(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.pools.set(poolIn(v1.PoolReady, "shop"))
		l.start(l.member("shop", "s1"))
		tunnel := l.openTunnel("")
		advance(3*time.Minute + 30*time.Second)
		assert.Len(t, l.pools.reports(), 4)
		require.NoError(t, tunnel.Close())
		advance(time.Hour)
		assert.Len(t, l.pools.reports(), 5, "one trailing report")
	})
}

func TestPool_ReplacementWithSameExitStaysBanned(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		old, other, replacement := l.member("shop", "old"), l.member("shop", "other"), l.member("shop", "new")
		replacement.Status.EgressIP = old.Status.EgressIP
		l.start(old, other)
		l.ban(old, site)
		l.setFleet(other)
		assert.Equal(t, "other", l.request(p, site, "pool-shop").exit)
		l.setFleet(replacement, other)
		for range 4 {
			assert.Equal(t, "other", l.request(p, site, "pool-shop").exit)
		}
		assert.ElementsMatch(t, []string{"new", "other"},
			[]string{l.request(p, "news.invalid", "pool-shop").exit, l.request(p, "news.invalid", "pool-shop").exit})
	})
}

func TestPool_ServesOtherSitesWhenOneBansEveryMember(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		members := []*testUpstream{l.member("shop", "a"), l.member("shop", "b"), l.member("shop", "c")}
		l.pools.set(poolIn(v1.PoolReady, "shop"))
		l.start(members...)
		for range 20 {
			for _, m := range members {
				l.ban(m, site)
			}
		}
		answered(t, l.send(p, "pool-shop")).assertRefused(t, http.StatusServiceUnavailable, "banned every matching exit")
		var exits []string
		for range members {
			exits = append(exits, l.request(p, "news.invalid", "pool-shop").exit)
		}
		assert.ElementsMatch(t, []string{"a", "b", "c"}, exits)
	})
}

func TestPool_KeyFailsAtOnceWithoutTemporal(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.View = nil
		l.opts.Pools = nil
		l.useList("http://" + l.upstream("listed", working).addr)
		l.start()
		require.Equal(t, "listed", l.exit(""))
		answered(t, l.send(protocolConnect, "pool-shop")).assertRefused(t, http.StatusServiceUnavailable, "no ready proxy")
	})
}

func TestPool_WakesWhileTheFleetIsStillLoading(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.pools.set(poolIn(v1.PoolIdle, "shop"))
		loading := new(lab)
		l.opts.View = loading
		l.start()
		done := l.send(protocolConnect, "pool-shop")
		assert.Equal(t, []string{"shop"}, l.pools.reports())
		loading.setFleet(l.member("shop", "s1"))
		assert.Equal(t, "s1", (<-done).exit)
	})
}

func TestPool_WakesForARequestWhoseExitHasGone(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.pools.set(poolIn(v1.PoolIdle, "shop"))
		l.start(l.upstream("vanishing", httpProxy(func(*testUpstream, net.Conn, *http.Request) { l.setFleet() })))
		done := l.send(protocolConnect, "")
		advance(time.Second)
		assert.Equal(t, []string{"shop"}, l.pools.reports())
		l.setFleet(l.member("shop", "s1"))
		assert.Equal(t, "s1", answered(t, done).exit)
	})
}
