package gateway

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

func TestFleet_NeverFallsBackToDirect(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.start() // the lab fails the test on a direct connection
		l.request(p, site, "").assertRefused(t, http.StatusServiceUnavailable, "no ready proxy")
		assert.True(t, l.Ready())
	})
}

func TestFleet_ServesStaleViewUntilMaxStale(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		snapshot := l.fleet.Load().Snapshot
		l.fleet.Store(&fleetview.State{Snapshot: snapshot, Stale: true, Age: 59 * time.Minute})
		assert.Equal(t, "a", l.exit(""))
		assert.True(t, l.Ready())
		for _, state := range []*fleetview.State{{Snapshot: snapshot, Stale: true, Age: 61 * time.Minute}, nil} {
			l.fleet.Store(state)
			l.request(protocolHTTP, site, "").assertRefused(t, http.StatusServiceUnavailable, "Temporal")
			assert.False(t, l.Ready())
		}
	})
}

func TestFleet_MustLoadBeforeReadyDespiteList(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useList(l.upstream("a", working).addr)
		l.start()
		l.fleet.Store(nil)
		assert.False(t, l.Ready())
		assert.Equal(t, "a", l.exit(""))
	})
}

func TestList_BansEntriesThatDifferByPasswordSeparately(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a := l.upstream("a", working)
		l.useList(a.addr+":ann:plum", a.addr+":ann:pear", a.addr+":ann:lime", a.addr+":ann:plum")
		l.start()
		l.opts.Bans.BanStatic(l.opts.List.Entries()[0].ID, site)
		passwords := map[string]int{}
		for i := range 4 {
			got := l.request(protocolHTTP, site, "")
			assert.Regexp(t, `^egressfleet; next-hop="static-[0-9a-f]+"$`, got.header.Get("Proxy-Status"))
			passwords[parseBasic(a.received()[i].Header.Get("Proxy-Authorization")).password]++
		}
		assert.Equal(t, map[string]int{"pear": 2, "lime": 2}, passwords)
	})
}

func TestList_ExclusionIgnoresCapitalsAndNeedsItsColumn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useList("proxy,Tier", l.upstream("a", working).addr+",tin", l.upstream("b", working).addr+",Gold")
		l.useTokens("plain: scopes: [gateway], labels: tier!=gold", "renamed: scopes: [gateway], labels: class!=gold")
		l.start()
		for range 2 {
			assert.Equal(t, "a", l.exit("any:secret-plain"))
		}
		l.request(protocolHTTP, site, "any:secret-renamed").assertRefused(t, http.StatusServiceUnavailable, "no ready proxy")
	})
}

func TestList_EditsKeepStateAndTunnels(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		a, dead := l.upstream("a", working), l.upstream("dead", nil)
		l.opts.View = nil
		path := l.useList(a.addr, dead.addr)
		l.start()
		l.countExits(2, "")
		tunnel := l.openTunnel("session-cart")
		for _, written := range []string{path, path + ".1", path + ".2"} {
			writeLines(t, written, l.upstream(written, working).addr, dead.addr, a.addr)
			require.NoError(t, os.Rename(written, path))
			advance(3 * maintenanceInterval)
			assert.Len(t, l.ejected(), 1)
			assert.Equal(t, map[string]int{"a": 2, written: 2}, l.countExits(4, ""))
			assert.Equal(t, "a", l.exit("session-cart"))
			assert.True(t, tunnel.echoes())
		}
	})
}

func TestList_UsesSOCKSUpstreams(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		list := l.upstreams(socksProxy(login{"ann", "plum"}), "a", "b", "c")
		l.useList("socks5://ann:plum@"+list[0].addr, "socks5h://ann:plum@"+list[1].addr, "socks5://ann:x@"+list[2].addr)
		l.start()
		counts := map[string]int{}
		for range 4 {
			counts[l.request(p, site, "").exit]++
		}
		assert.Equal(t, map[string]int{"a": 2, "b": 2}, counts)
		assert.Len(t, l.ejected(), 1)
		for _, req := range list[0].received() {
			assert.Equal(t, "/page?key=private", req.RequestURI)
			assert.NotContains(t, req.Header, "Proxy-Authorization")
		}
	})
}

func serverTLS(t *testing.T) (*tls.Config, *x509.CertPool) {
	c := certificates.New(t, time.Hour)
	return c.Server(), c.Roots()
}

func TestList_VerifiesHTTPSUpstreams(t *testing.T) {
	trusted, roots := serverTLS(t)
	untrusted, _ := serverTLS(t)
	listing := func(exit behaviour) *lab {
		l := newLab(t)
		l.useList("https://ann:plum@" + l.upstream("a", exit).addr)
		l.roots = roots
		l.opts.Limits.SiteWait = time.Millisecond
		l.start()
		return l
	}
	for _, p := range []protocol{protocolConnect, protocolHTTP} {
		l := listing(func(u *testUpstream, c net.Conn) { requiresLogin(login{"ann", "plum"})(u, tls.Server(c, trusted)) })
		assert.Equal(t, "a", l.request(p, site, "").exit)
		listing(overTLS(untrusted)).request(p, site, "").assertRefused(t, http.StatusBadGateway, "tls_certificate_error")
		listing(working).request(p, site, "").assertRefused(t, http.StatusBadGateway, "list it as http://")
	}
}
