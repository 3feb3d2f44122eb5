package gateway

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

func TestUserName_ColonGetsHint(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useTokens("one: scopes: [gateway]")
		l.start(l.upstream("a", working))
		got := l.request(protocolConnect, site, "pool:shop:secret-one")
		got.assertRefused(t, http.StatusProxyAuthRequired, "; write pool-NAME in the user name")
		assert.NotContains(t, got.body, "secret")
	})
}

func TestUserName_VendorSyntaxIsRefusedUnlessItIsAName(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.pools.set(poolIn(v1.PoolIdle, "asleep"))
		l.start(l.member("shop", "a"), l.member("eu-region-1", "b"))
		l.request(p, site, "pool-shop-session-1").assertRefused(t, http.StatusServiceUnavailable, "pool-NAME,session-NAME")
		for _, name := range []string{"session-1-pool-shop", "session-1_pool_asleep", "session-1-pool-shop-region-x"} {
			l.request(p, site, name).assertRefused(t, http.StatusBadRequest, "session-NAME,pool-NAME")
		}
		assert.Equal(t, "b", l.request(p, site, "pool-eu-region-1").exit)
		for _, name := range []string{"session-1-region-fr", "session-1%2Cregion-west"} {
			l.request(p, site, name).assertRefused(t, http.StatusBadRequest, "session-NAME,region-NAME")
		}
		assert.Equal(t, "a", l.request(p, site, "pool-shop,session-1-pool-shop").exit)
		assert.NotEmpty(t, l.request(p, site, "session-thread-pool-7").exit)
	})
}

func TestUserName_RegionIgnoresCase(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		fleet := l.upstreams(working, "a", "b", "c")
		for i, region := range []string{"de", "DE", "fr"} {
			fleet[i].Spec.Placement.Region = region
		}
		l.start(fleet...)
		for _, name := range []string{"region-de", "region-DE"} {
			assert.Equal(t, map[string]int{"a": 2, "b": 2}, l.countExits(4, name))
		}
	})
	upper, _ := username.Parse("region-DE")
	assert.Equal(t, proxyselector.Selector{Region: "de"}, upper.Selector, "both spellings share a pin")
}

func TestSOCKS_ServesAccountNameWhereNoLoginIsNeeded(t *testing.T) {
	t.Parallel()
	for _, sources := range []bool{false, true} {
		simulate(t, func(t *testing.T, l *lab) {
			if sources {
				l.useTokens("one: scopes: [gateway]")
				l.opts.Sources = []Source{{netip.MustParsePrefix("127.0.0.0/8"), "one"}}
			}
			l.start(l.member("shop", "a"), l.member("news", "b"))
			for _, name := range []string{"www-data", "ec2-user", "_apt-x", "tool-runner", "build-pool", `CORP\ann-lee`} {
				assert.NotEmpty(t, l.request(protocolSOCKS, site, name).exit, name)
			}
			for _, name := range []string{
				"www-data:x", "Pool-shop", "pol-shop", "sesion-1", "country-de", "user-x-session-1", "a-b,pool-shop", "pool=shop",
			} {
				assert.Error(t, l.request(protocolSOCKS, site, name).socksErr, name)
			}
			for range 2 {
				assert.Equal(t, "b", l.request(protocolSOCKS, site, "pool-news").exit)
			}
			l.request(protocolConnect, site, "www-data").assertRefused(t, http.StatusBadRequest, "unknown key")
			l.clientIP = "192.0.2.1"
			assert.Error(t, l.request(protocolSOCKS, site, "www-data").socksErr)
		})
	}
}
