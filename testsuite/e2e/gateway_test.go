package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// exitIP returns the address from which site sees a request through proxy.
func exitIP(t *testing.T, proxy string, site *httptest.Server) string {
	t.Helper()
	ip, _, err := net.SplitHostPort(strings.TrimPrefix(fleettest.FetchSite(t, proxy, site), "hello "))
	require.NoError(t, err)
	return ip
}

func withSession(gateway, id string) string {
	return strings.Replace(gateway, "://", "://session-"+id+":x@", 1)
}

// reportBan reports to an API or a gateway that the test sites have banned a session's exit.
func reportBan(t *testing.T, base, id string) {
	t.Helper()
	fleettest.NewAPI(t, base).Expect(http.StatusOK, http.MethodPost, "/v1/discovery/report",
		map[string]string{"sticky": id, "domain": "127.0.0.1", "kind": "banned"})
}

// request returns the status and the unread body of a request to site through proxy.
func request(t *testing.T, proxy string, site *httptest.Server) (int, io.Reader) {
	t.Helper()
	transport := site.Client().Transport.(*http.Transport).Clone()
	transport.Proxy = func(*http.Request) (*url.URL, error) { return url.Parse(proxy) }
	transport.DisableKeepAlives = true
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, site.URL, nil)
	require.NoError(t, err)
	resp, err := transport.RoundTrip(req)
	require.NoError(t, err)
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp.StatusCode, resp.Body
}

// startDownload opens a tunnel whose response stalls until finish is called, which requires
// the whole body.
func startDownload(t *testing.T, proxy string) (finish func()) {
	t.Helper()
	content, resume := strings.Repeat("x", 1<<20), make(chan struct{})
	site := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = http.NewResponseController(w).Flush()
		select {
		case <-resume:
			_, _ = io.WriteString(w, content)
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(site.Close)
	_, body := request(t, proxy, site)
	return func() {
		close(resume)
		size, err := io.Copy(io.Discard, body)
		require.NoError(t, err)
		require.EqualValues(t, len(content), size)
	}
}

func TestDev_GatewayRotatesOverProxiesWithLogin(t *testing.T) {
	t.Parallel()
	f := fleettest.NewDev(t)
	require.NoError(t, os.MkdirAll(f.Path("secrets/proxy"), 0o700))
	f.Write("secrets/proxy/login", "ann:s3nt1nel\n")
	f.Setenv("EGRESSFLEET_SECRETS_DIR", "secrets")
	f.Setenv("EGRESSFLEET_GATEWAY_ACCESS_LOG", true)
	const document = "metadata: {name: %s}\nspec: {provider: local, port: 3128, authRef: {name: proxy, key: login}}\n"
	f.WriteProviders("local")
	dev := f.StartDev("--providers", f.Path("providers.yaml"),
		"--proxies", f.Write("proxies.yaml", fmt.Sprintf(document+"---\n"+document, "a", "b")))
	gateway, target := fleettest.CurlExample(t, dev)
	require.Contains(t, fleettest.Fetch(t, gateway, target, nil), "ok")

	plain, secure := testsite.Hello(t).Plain, testsite.Hello(t).Secure
	exits := []string{f.Get("a").Status.EgressIP, f.Get("b").Status.EgressIP}
	for _, proxy := range []string{gateway, strings.Replace(gateway, "http", "socks5h", 1)} {
		for _, site := range []*httptest.Server{plain, secure} {
			require.ElementsMatch(t, exits, []string{exitIP(t, proxy, site), exitIP(t, proxy, site)}, "%s %s", proxy, site.URL)
		}
	}
	status, _ := request(t, f.Endpoints()[0], plain)
	require.Equal(t, http.StatusProxyAuthRequired, status, "direct use needs the login")

	startDownload(t, gateway) // never finishes
	dev.Interrupt()
	log := f.Read("dev/log/worker.log")
	require.Contains(t, log, secure.Listener.Addr().String(), "the access log")
	require.NotContains(t, log+dev.Log.String(), "s3nt1nel")
}

func TestGateway_MovesSessionAfterBan(t *testing.T) {
	t.Parallel()
	f, site := fleettest.NewLocal(t), testsite.Hello(t).Secure
	first := f.StartAllRoles(spec, "a", "b", "c", "d")
	second := f.StartGateway("--installation=e2e")
	second.WaitMetric(`upstreams{state="ready"} 4`)

	cart := withSession(first, "cart")
	banned := exitIP(t, cart, site)
	require.Equal(t, banned, exitIP(t, cart, site))
	require.Equal(t, banned, exitIP(t, withSession(second.URL, "cart"), site), "gateways agree on a session's exit")
	reportBan(t, f.URL, "cart")
	require.NotEqual(t, banned, exitIP(t, cart, site), "the API's own gateway applies a ban at once")
	second.WaitUntil(func() bool { return exitIP(t, withSession(second.URL, "cart"), site) != banned })

	other := withSession(second.URL, "other") // unknown to the API's process
	banned = exitIP(t, other, site)
	reportBan(t, f.URL, "other")
	second.WaitUntil(func() bool { return exitIP(t, other, site) != banned })

	banned = exitIP(t, other, site)
	reportBan(t, second.URL, "other")
	require.NotEqual(t, banned, exitIP(t, other, site), "a report to the gateway's port applies at once")
	second.Interrupt()
	fleettest.Eventually(t, func() bool {
		var list v1.Discovery
		return f.GetJSON("/v1/discovery?for=127.0.0.1", &list) && len(list.Proxies) == 1
	}, "a stopping gateway flushes its reports")
}

func TestGateway_DrainedDeleteFinishesDownload(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	gateway := f.StartAllRoles(v1.ProxySpec{Provider: "local", Port: 3128, DrainTimeout: "1h"}, "a")
	finish := startDownload(t, gateway)
	f.Delete("a")
	status, _ := request(t, gateway, testsite.Hello(t).Plain)
	require.Equal(t, http.StatusServiceUnavailable, status, "the proxy leaves the gateway at once")
	fleettest.Eventually(t, func() bool { return f.Get("a").Status.Draining() })
	finish()
	require.Len(t, f.Instances(), 1)
	f.Expect(http.StatusAccepted, http.MethodDelete, fleettest.ProxyPath("a")+"?force=true", nil)
	f.WaitGone("a")
	require.Empty(t, f.Instances())
}

func TestGateway_WithoutTemporal(t *testing.T) {
	t.Parallel()
	f, site := fleettest.NewLocal(t), testsite.Hello(t).Secure
	f.StartAllRoles(spec, "a", "b")
	endpoints := f.Endpoints()
	g := f.StartGateway("--installation=e2e", "--gateway-shutdown-grace=1h")
	g.WaitMetric(`upstreams{state="ready"} 2`)
	f.Worker.Kill()
	require.NoError(t, f.Server.Stop())

	// A standalone gateway follows its list and takes reports.
	standalone := f.StartGateway("--gateway-upstreams-file", f.Write("list.txt", endpoints[0]))
	cart := withSession(standalone.URL, "cart")
	banned := exitIP(t, cart, site)
	f.Write("list.txt", strings.Join(endpoints, "\n"))
	standalone.WaitUntil(func() bool { return exitIP(t, standalone.URL, site) != banned })
	require.Equal(t, banned, exitIP(t, cart, site))
	reportBan(t, standalone.URL, "cart")
	require.NotEqual(t, banned, exitIP(t, cart, site))
	standalone.Interrupt()
	require.Contains(t, standalone.Log.String(), "gateway="+standalone.Address)

	// The fleet's gateway serves its last view.
	g.WaitMetric("view_stale 1")
	require.True(t, g.Metrics.Ready())
	requireGracefulStop(t, g)
}

// requireGracefulStop sends SIGTERM while a tunnel is open.
func requireGracefulStop(t *testing.T, g *fleettest.Gateway) {
	t.Helper()
	finish, exited := startDownload(t, g.URL), make(chan error, 1)
	go func() { exited <- g.Stop(syscall.SIGTERM) }()
	g.WaitUntil(func() bool { return !fleettest.Listening(g.Address) })
	require.Equal(t, http.StatusServiceUnavailable, g.Metrics.Status("/readyz"))
	require.Equal(t, http.StatusOK, g.Metrics.Status("/healthz"))
	g.WaitMetric("connections 1")
	finish()
	require.NoError(t, <-exited, "the gateway exits once its last tunnel has closed")
}
