package gateway

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAuth_NeedsGatewayScope(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("crawler: scopes: [gateway]", "admin: scopes: [admin]", "writer: scopes: [write]")
		l.start(l.upstream("a", working))
		for _, userinfo := range []string{"", "x:wrong", "x:secret-writer", "secret-crawler", "city-x:wrong"} {
			l.request(p, site, userinfo).assertRefused(t, http.StatusProxyAuthRequired, "gateway scope")
		}
		assert.False(t, l.Busy())
		assert.Equal(t, "a", l.request(p, site, "x:secret-crawler").exit)
		assert.Equal(t, "a", l.request(p, site, "x:secret-admin").exit)
		assert.True(t, l.Busy())
	})
}

func TestAuth_WithoutTokensServesLoopbackOnly(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.start(l.upstream("a", working))
		assert.Equal(t, "a", l.request(p, site, "x:anything").exit)
		l.clientIP = "192.0.2.1"
		l.request(p, site, "x:anything").assertRefused(t, http.StatusForbidden, "api.tokensFile")
	})
}

func TestAuth_AppliesRestrictionsAndSources(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("shop: scopes: [gateway], namespaces: [shop]", "gold: scopes: [gateway], labels: tier=gold")
		l.opts.Sources = []Source{
			{netip.MustParsePrefix("192.0.2.0/24"), "shop"}, {netip.MustParsePrefix("192.0.2.7/32"), "gold"},
		}
		fleet := l.upstreams(working, "a", "b", "c")
		fleet[1].Metadata.Namespace, fleet[2].Metadata.Labels = "shop", map[string]string{"tier": "gold"}
		l.useList(l.upstream("listed", working).addr)
		l.start(fleet...)
		assert.Equal(t, map[string]int{"b": 4}, l.countExits(4, ":secret-shop"))
		assert.Equal(t, map[string]int{"c": 4}, l.countExits(4, ":secret-gold"))
		l.request(p, site, "namespace-default:secret-shop").assertRefused(t, http.StatusForbidden, "namespace")
		for ip, want := range map[string]string{"192.0.2.1": "b", "::ffff:192.0.2.7": "c", "198.51.100.1": ""} {
			l.clientIP = ip
			assert.Equal(t, want, l.request(p, site, "").exit, ip)
			l.request(p, site, "x:wrong").assertRefused(t, http.StatusProxyAuthRequired, "")
		}
	})
}

func TestAuth_RevocationClosesTunnels(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		rewrite := l.useTokens("removed: scopes: [gateway]", "narrowed: scopes: [gateway]", "edited: scopes: [gateway]")
		l.start(l.upstream("a", working))
		removed, narrowed := l.openTunnel(":secret-removed"), l.openTunnel(":secret-narrowed")
		edited := l.openTunnel(":secret-edited")
		rewrite("narrowed: scopes: [gateway], namespaces: [shop]", "edited: scopes: [gateway, read]")
		advance(2 * maintenanceInterval)
		assert.False(t, removed.echoes())
		assert.False(t, narrowed.echoes())
		assert.True(t, edited.echoes())
	})
}
