package worker_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/worker/internal/worker"
)

// gatewayConfig configures a gateway on free ports, with no Temporal behind it.
func gatewayConfig(t *testing.T) config.Config {
	t.Helper()
	cfg, err := config.Sources{Environ: []string{"EGRESSFLEET_ROLES=gateway", "EGRESSFLEET_INSTALLATION=test"}}.Load()
	require.NoError(t, err)
	cfg.Gateway.Port, cfg.Metrics.Port, cfg.Temporal.Port = fleettest.Port(t), fleettest.Port(t), fleettest.Port(t)
	cfg.API.Port, cfg.Echo.Port = 0, 0
	return cfg
}

func tempFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// upstreamsFile lists one proxy, which responds 200 itself.
func upstreamsFile(t *testing.T) string {
	t.Helper()
	upstream := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(upstream.Close)
	return tempFile(t, upstream.URL)
}

// scopeTokensFile has the tokens "gateway" and "read", each with that name and scope.
func scopeTokensFile(t *testing.T) string {
	t.Helper()
	text := "tokens:\n"
	for _, scope := range []string{"gateway", "read"} {
		text += fmt.Sprintf("- {name: %s, scopes: [%s], sha256: %x}\n", scope, scope, sha256.Sum256([]byte(scope)))
	}
	return tempFile(t, text)
}

func loopbackSource(token string) []config.Source {
	return []config.Source{{Prefix: netip.MustParsePrefix("127.0.0.0/8"), Token: token}}
}

// runGateway runs cfg until the test ends, and expects no error although DialTimeout is short.
func runGateway(t *testing.T, cfg config.Config) *output.Log {
	t.Helper()
	out, done := new(output.Log), make(chan error, 1)
	go func() {
		done <- worker.Run(t.Context(), cfg, worker.Options{Log: out, Environment: emptyEnv(), DialTimeout: time.Nanosecond})
	}()
	t.Cleanup(func() { assert.NoError(t, <-done, out) })
	fleettest.Eventually(t, func() bool {
		return len(done) > 0 || strings.Contains(out.String(), "the gateway is listening")
	})
	return out
}

// proxyStatus returns the status of a request through proxy, or 0 if there is no response.
func proxyStatus(t *testing.T, proxy string, roots *x509.CertPool) int {
	t.Helper()
	transport := &http.Transport{
		Proxy:           func(*http.Request) (*url.URL, error) { return url.Parse(proxy) },
		TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true, ResponseHeaderTimeout: fleettest.Timeout,
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://site.test/", nil)
	require.NoError(t, err)
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

func TestGatewayRole_Returns503WhileWaitingForTemporal(t *testing.T) {
	t.Parallel()
	cfg := gatewayConfig(t)
	cfg.Gateway.WakeTimeout = time.Second
	out := runGateway(t, cfg)
	fleettest.Eventually(t, func() bool { return strings.Count(out.String(), "cannot be reached yet") > 1 })
	require.Equal(t, http.StatusServiceUnavailable, proxyStatus(t, "http://"+cfg.Gateway.Address(), nil))
	require.Equal(t, http.StatusOK, get(t, "http://"+cfg.Metrics.Address()+"/healthz"))
	require.Equal(t, http.StatusServiceUnavailable, get(t, "http://"+cfg.Metrics.Address()+"/readyz"))
}

func TestGatewayRole_ServesListWhileWaitingForTemporal(t *testing.T) {
	t.Parallel()
	cfg := gatewayConfig(t)
	cfg.Gateway.UpstreamsFile = upstreamsFile(t)
	runGateway(t, cfg)
	require.Equal(t, http.StatusOK, proxyStatus(t, "http://"+cfg.Gateway.Address(), nil))
	require.Equal(t, http.StatusServiceUnavailable, get(t, "http://"+cfg.Metrics.Address()+"/readyz"))
}

func TestGatewayRole_IsReadyOnlyWithDownloadedList(t *testing.T) {
	t.Parallel()
	vendor := httptest.NewServer(http.FileServer(http.Dir(filepath.Dir(upstreamsFile(t)))))
	t.Cleanup(vendor.Close)
	for path, want := range map[string]int{"/file": http.StatusOK, "/missing": http.StatusServiceUnavailable} {
		cfg := gatewayConfig(t)
		cfg.Installation, cfg.Gateway.UpstreamsURL = "", config.Secret(vendor.URL+path+"?key=s3nt1nel")
		if want != http.StatusOK {
			cfg.Gateway.WakeTimeout = time.Second
		}
		out := runGateway(t, cfg)
		fleettest.Eventually(t, func() bool { return strings.Contains(out.String(), "egressfleet is up") })
		require.Equal(t, want, proxyStatus(t, "http://"+cfg.Gateway.Address(), nil))
		require.Equal(t, want, get(t, "http://"+cfg.Metrics.Address()+"/readyz"))
		require.NotContains(t, out.String(), "s3nt1nel")
	}
}

func TestGatewayRole_RequiresToken(t *testing.T) {
	t.Parallel()
	cfg := gatewayConfig(t)
	cfg.Installation, cfg.Gateway.UpstreamsFile, cfg.API.TokensFile = "", upstreamsFile(t), scopeTokensFile(t)
	runGateway(t, cfg)
	address := cfg.Gateway.Address()
	require.Equal(t, http.StatusProxyAuthRequired, proxyStatus(t, "http://"+address, nil))
	require.Equal(t, http.StatusOK, proxyStatus(t, "http://any:gateway@"+address, nil))

	api := fleettest.NewAPI(t, "http://"+address)
	report := map[string]string{"sticky": "a", "domain": "site.test", "kind": "banned"}
	api.Expect(http.StatusUnauthorized, http.MethodPost, "/v1/discovery/report", report)
	api.Token = "gateway"
	require.Equal(t, http.StatusOK, proxyStatus(t, "http://session-a:gateway@"+address, nil))
	api.Expect(http.StatusOK, http.MethodPost, "/v1/discovery/report", report)
}

func TestGatewayRole_AdmitsSourceWithoutLogin(t *testing.T) {
	t.Parallel()
	cfg := gatewayConfig(t)
	cfg.Installation, cfg.Gateway.UpstreamsFile, cfg.API.TokensFile = "", upstreamsFile(t), scopeTokensFile(t)
	cfg.Gateway.Sources, cfg.Gateway.AccessLog = loopbackSource("gateway"), true
	out := runGateway(t, cfg)
	require.Equal(t, http.StatusOK, proxyStatus(t, "http://"+cfg.Gateway.Address(), nil))
	fleettest.Eventually(t, func() bool { return strings.Contains(out.String(), "site.test") }, "the access log")
}

func TestGatewayRole_ReloadsCertificate(t *testing.T) {
	t.Parallel()
	cfg, files := gatewayConfig(t), config.TLS{Certificate: tempFile(t, ""), Key: tempFile(t, "")}
	cfg.Installation, cfg.Gateway.UpstreamsFile, cfg.Gateway.TLS = "", upstreamsFile(t), files
	roots := certificates.Write(t, files.Certificate, files.Key)
	runGateway(t, cfg)
	proxy := "https://" + cfg.Gateway.Address()
	require.Equal(t, http.StatusOK, proxyStatus(t, proxy, roots))
	roots = certificates.Write(t, files.Certificate, files.Key)
	fleettest.Eventually(t, func() bool { return proxyStatus(t, proxy, roots) == http.StatusOK })
}

func TestRun_RejectsUnusableFilesBeforeDialing(t *testing.T) {
	t.Parallel()
	missing := config.TLS{Certificate: "nowhere", Key: "nowhere"}
	for want, change := range map[string]func(*config.Config){
		"api.tokensFile":                func(c *config.Config) { c.API.TokensFile = "nowhere" },
		"api.tls.":                      func(c *config.Config) { c.API.TLS = missing },
		"gateway.tls.":                  func(c *config.Config) { c.Gateway.TLS = missing },
		"gateway.intercept.certificate": func(c *config.Config) { c.Gateway.Intercept.CA = missing },
		"gateway.intercept.siteCA": func(c *config.Config) {
			c.Gateway.Intercept = config.Intercept{CA: missing, SiteCA: c.API.TokensFile}
		},
		"gateway.upstreamsFile":      func(c *config.Config) { c.Gateway.UpstreamsFile = "nowhere" },
		"gateway.upstreamsScheme":    func(c *config.Config) { c.Gateway.UpstreamsScheme = "ftp" },
		"gateway.upstreamsFormat":    func(c *config.Config) { c.Gateway.UpstreamsFormat = "xml" },
		"127.0.0.0/8 names no token": func(c *config.Config) { c.Gateway.Sources = loopbackSource("s3nt1nel") },
		`lacks the scope "gateway"`:  func(c *config.Config) { c.Gateway.Sources = loopbackSource("read") },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			cfg := gatewayConfig(t)
			cfg.Roles = []config.Role{config.RoleAPI, config.RoleGateway}
			cfg.Gateway.UpstreamsFile, cfg.API.TokensFile = upstreamsFile(t), scopeTokensFile(t)
			change(&cfg)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			out := &logTrigger{match: "cannot be reached yet", action: cancel}
			err := worker.Run(ctx, cfg, worker.Options{Log: out, Environment: emptyEnv()})
			require.ErrorContains(t, err, want)
			require.NotContains(t, err.Error(), "s3nt1nel")
			require.Equal(t, 2, worker.ExitCode(new(output.Log), err))
		})
	}
}

func TestGatewayRole_StartsWhileTheVendorHangs(t *testing.T) {
	t.Parallel()
	list, answer := upstreamsFile(t), make(chan struct{})
	vendor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-answer:
			http.ServeFile(w, r, list)
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(vendor.Close)
	cfg := gatewayConfig(t)
	cfg.Installation, cfg.Gateway.UpstreamsURL = "", config.Secret(vendor.URL)
	out := runGateway(t, cfg)
	fleettest.Eventually(t, func() bool { return strings.Contains(out.String(), "egressfleet is up") })
	require.NotContains(t, out.String(), "cannot load the upstream list")
	close(answer)
	require.Equal(t, http.StatusOK, proxyStatus(t, "http://"+cfg.Gateway.Address(), nil))
}
