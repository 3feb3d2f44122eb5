package fleettest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/echo"
)

// Listening reports whether address accepts TCP connections.
func Listening(address string) bool {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

// ServeEcho serves a probe target on l until the test ends.
func ServeEcho(t testing.TB, server *echo.Server, l net.Listener) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- server.Serve(ctx, l, slog.New(slog.DiscardHandler)) }()
	t.Cleanup(func() { cancel(); require.NoError(t, <-done) })
}

// Fetch requests target through proxy, requires status 200 and returns the body. roots
// verifies an HTTPS target.
func Fetch(t testing.TB, proxy, target string, roots *x509.CertPool) string {
	t.Helper()
	proxyURL, err := url.Parse(proxy)
	require.NoError(t, err)
	transport := &http.Transport{
		Proxy: http.ProxyURL(proxyURL), TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
	}
	defer transport.CloseIdleConnections()
	res, err := (&http.Client{Transport: transport, Timeout: Timeout}).Get(target)
	require.NoError(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, res.StatusCode, "%s", body)
	return string(body)
}

// FetchSite is like Fetch, and verifies the server's own certificate.
func FetchSite(t *testing.T, proxy string, server *httptest.Server) string {
	t.Helper()
	return Fetch(t, proxy, server.URL, rootsOf(server))
}

func rootsOf(server *httptest.Server) *x509.CertPool {
	roots := x509.NewCertPool()
	if certificate := server.Certificate(); certificate != nil {
		roots.AddCert(certificate)
	}
	return roots
}

// StatusThrough returns the status of a request for target through proxy.
func StatusThrough(t *testing.T, proxy, target string) int {
	t.Helper()
	via, err := url.Parse(proxy)
	require.NoError(t, err)
	resp, err := (&http.Client{Transport: &http.Transport{Proxy: http.ProxyURL(via), DisableKeepAlives: true}}).Get(target)
	require.NoError(t, err)
	defer resp.Body.Close()
	return resp.StatusCode
}

// TryProxy is like StatusThrough, but may run in any goroutine.
func TryProxy(transport *http.Transport, proxyURL, target string) (status int, err error) {
	transport = transport.Clone()
	transport.Proxy = func(*http.Request) (*url.URL, error) { return url.Parse(proxyURL) }
	transport.DisableKeepAlives = true
	resp, err := (&http.Client{Transport: transport}).Get(target)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}

// WithLogin adds USER:PASSWORD to a URL.
func WithLogin(url, login string) string { return strings.Replace(url, "://", "://"+login+"@", 1) }
