package local_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	gatewaytarget "github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
)

// target is a loopback server that responds with the client's address.
type target struct {
	*httptest.Server
	requests chan *http.Request
}

func newTarget(t *testing.T) *target {
	t.Helper()
	return startTarget(t, httptest.NewUnstartedServer(nil), (*httptest.Server).Start)
}

func newTLSTarget(t *testing.T) *target {
	t.Helper()
	return startTarget(t, httptest.NewUnstartedServer(nil), (*httptest.Server).StartTLS)
}

func startTarget(t *testing.T, server *httptest.Server, start func(*httptest.Server)) *target {
	t.Helper()
	tgt := &target{Server: server, requests: make(chan *http.Request, 10)}
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		tgt.requests <- r
		w.Header().Set("Connection", "X-Hop")
		w.Header().Set("X-Hop", "for the proxy only")
		w.Header().Set("X-End", "for the client")
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		_, _ = io.WriteString(w, host)
	})
	start(server)
	t.Cleanup(server.Close)
	return tgt
}

// sourceAddress returns the address from which client's requests reach the target.
func (tgt *target) sourceAddress(t *testing.T, client *http.Client) string {
	t.Helper()
	code, body := get(t, client, tgt.URL)
	require.Equal(t, http.StatusOK, code, body)
	return body
}

func get(t *testing.T, client *http.Client, targetURL string) (code int, body string) {
	t.Helper()
	res, err := client.Get(targetURL)
	require.NoError(t, err)
	defer func() { _ = res.Body.Close() }()
	data, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	return res.StatusCode, string(data)
}

func TestProxy_UsesInstanceAddressAsSource(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	one, two := f.createRunning("one"), f.createRunning("two")
	plain, secure := newTarget(t), newTLSTarget(t)
	trust := func(tr *http.Transport) {
		roots := x509.NewCertPool()
		roots.AddCert(secure.Certificate())
		tr.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	for _, i := range []providers.Instance{one, two} {
		require.Equal(t, i.EgressIP, plain.sourceAddress(t, proxyClient(t, i)), "plain HTTP")
		require.Equal(t, i.EgressIP, secure.sourceAddress(t, proxyClient(t, i, trust)), "TLS through CONNECT")
		named := strings.Replace(plain.URL, "127.0.0.1", "localhost", 1)
		code, body := get(t, proxyClient(t, i), named)
		require.Equal(t, http.StatusOK, code)
		require.Equal(t, i.EgressIP, body, "a name that resolves to the loopback")
	}
}

func TestProxy_StripsHopByHopHeaders(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	tgt := newTarget(t)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, tgt.URL, http.NoBody)
	require.NoError(t, err)
	for name, value := range map[string]string{
		"Proxy-Authorization": "Basic c2VjcmV0", "Proxy-Connection": "keep-alive", "Keep-Alive": "timeout=5",
		"Connection": "X-Mine", "X-Mine": "hop", "Te": "trailers", "Upgrade": "websocket", "X-Kept": "end",
	} {
		req.Header.Set(name, value)
	}
	req.Header["User-Agent"] = nil // suppress the default
	res, err := proxyClient(t, f.createRunning("u")).Do(req)
	require.NoError(t, err)
	require.NoError(t, res.Body.Close())

	got := (<-tgt.requests).Header
	for _, name := range []string{
		"Proxy-Authorization", "Proxy-Connection", "Keep-Alive", "Connection", "X-Mine", "Te", "Upgrade", "User-Agent",
		"X-Forwarded-For", "Forwarded", "Via",
	} {
		require.NotContains(t, got, name)
	}
	require.Equal(t, "end", got.Get("X-Kept"))
	require.NotContains(t, res.Header, "X-Hop")
	require.Equal(t, "for the client", res.Header.Get("X-End"))
}

func TestProxy_CutOffPageIsAnError(t *testing.T) {
	t.Parallel()
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "half a page")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(site.Close)
	res := sendRaw(t, newFixture(t).createRunning("u"), "GET "+site.URL+" HTTP/1.1\r\nHost: x\r\n\r\n")
	body, err := io.ReadAll(res.Body)
	require.ErrorIs(t, err, syscall.ECONNRESET)
	require.Equal(t, "half a page", string(body))
}

func TestProxy_KeepsSurplusResponseBytesOutOfLog(t *testing.T) {
	t.Parallel()
	var dropped atomic.Bool
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			defer conn.Close()
			_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\noks3nt1nel")
			_, _ = io.Copy(io.Discard, conn)
			dropped.Store(true)
		}
	}))
	t.Cleanup(site.Close)
	f := newFixture(t)
	_, body := get(t, proxyClient(t, f.createRunning("u")), site.URL)
	require.Equal(t, "ok", body)
	require.Eventually(t, dropped.Load, waitTimeout, tick)
	log, err := os.ReadFile(f.path(f.instanceDirs()[0], "log"))
	require.NoError(t, err)
	require.NotContains(t, string(log), "s3nt1nel")
}

// sendRaw writes text to an instance and reads the HTTP response.
func sendRaw(t *testing.T, i providers.Instance, text string) *http.Response {
	t.Helper()
	c, err := net.Dial("tcp", net.JoinHostPort(i.IP, "3128"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(waitTimeout)))
	_, err = io.WriteString(c, text)
	require.NoError(t, err)
	res, err := http.ReadResponse(bufio.NewReader(c), &http.Request{Method: http.MethodGet})
	require.NoError(t, err)
	t.Cleanup(func() { _ = res.Body.Close() })
	return res
}

func TestProxy_AppliesTheGatewaysFilterToAName(t *testing.T) {
	t.Parallel()
	i := newFixture(t).createRunning("u")
	site := strings.Replace(newTarget(t).Listener.Addr().String(), "127.0.0.1", "localhost", 1)
	// The strictest filter comes last, when the others have left connections to the site open.
	for _, c := range []struct {
		filter gatewaytarget.Filter
		want   int
	}{
		{gatewaytarget.AllowPrivate, http.StatusOK},
		{gatewaytarget.AllowLoopback, http.StatusOK},
		{gatewaytarget.PublicOnly, http.StatusForbidden},
	} {
		fields := "Host: " + site + "\r\n"
		for _, name := range c.filter.HeaderValues() {
			fields += gatewaytarget.FilterHeader + ": " + name + "\r\n"
		}
		for _, request := range []string{"GET http://" + site + "/", "CONNECT " + site} {
			res := sendRaw(t, i, request+" HTTP/1.1\r\n"+fields+"\r\n")
			require.Equal(t, c.want, res.StatusCode, "%s with filter %d", request, c.filter)
		}
	}
}

func TestProxy_ErrorResponses(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	i := f.createRunning("u")
	closedAddr := "127.0.0.1:" + strconv.Itoa(reservePort())
	for name, c := range map[string]struct {
		text     string
		code     int
		wantText string
	}{
		"CONNECT to a closed port": {
			fmt.Sprintf("CONNECT %s HTTP/1.1\r\nHost: %[1]s\r\n\r\n", closedAddr), http.StatusBadGateway, "connection refused",
		},
		"CONNECT to an invalid port": {
			"CONNECT 127.0.0.1:99999 HTTP/1.1\r\nHost: x\r\n\r\n", http.StatusBadGateway, "invalid port",
		},
		"GET of a closed port": {
			fmt.Sprintf("GET http://%s/ HTTP/1.1\r\nHost: %[1]s\r\n\r\n", closedAddr),
			http.StatusBadGateway, "connection refused",
		},
		"a request to the proxy itself": {
			"GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n", http.StatusBadRequest, "forward proxy",
		},
		"https URL without CONNECT": {
			"GET https://example.invalid/ HTTP/1.1\r\nHost: example.invalid\r\n\r\n", http.StatusBadRequest, "CONNECT",
		},
		"not HTTP": {"hello\r\n\r\n", http.StatusBadRequest, "Bad Request"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			res := sendRaw(t, i, c.text)
			require.Equal(t, c.code, res.StatusCode)
			wantStatus := ""
			switch {
			case strings.Contains(name, "closed port"):
				wantStatus = "egressfleet-local; error=connection_refused"
			case c.code == http.StatusBadGateway:
				wantStatus = "egressfleet-local; error=destination_unavailable"
			}
			require.Equal(t, wantStatus, res.Header.Get("Proxy-Status"))
			body, err := io.ReadAll(res.Body)
			require.NoError(t, err)
			require.Contains(t, string(body), c.wantText)
		})
	}
}

func TestProxy_RequestToItselfDoesNotLoop(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	i := f.createRunning("u")
	code, body := get(t, proxyClient(t, i), "http://"+net.JoinHostPort(i.IP, "3128")+"/")
	require.Equal(t, http.StatusBadRequest, code)
	require.Contains(t, body, "forward proxy")
}

func TestDelete_LetsRequestFinish(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	i := f.createRunning("u")
	received, respond := make(chan struct{}), make(chan struct{})
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		close(received)
		<-respond
		_, _ = io.WriteString(w, "done")
	}))
	t.Cleanup(slow.Close)
	client := proxyClient(t, i)
	body := make(chan string, 1)
	go func() {
		res, err := client.Get(slow.URL)
		if err != nil {
			body <- err.Error()
			return
		}
		defer func() { _ = res.Body.Close() }()
		data, _ := io.ReadAll(res.Body)
		body <- string(data)
	}()
	<-received
	deleted := make(chan error, 1)
	go func() { deleted <- f.Delete(t.Context(), i.ID) }()
	require.Eventually(t, func() bool { // a closed listener shows that shutdown has begun
		c, err := net.Dial("tcp", net.JoinHostPort(i.IP, "3128"))
		if err == nil {
			_ = c.Close()
		}
		return err != nil
	}, waitTimeout, time.Millisecond)
	close(respond)
	require.Equal(t, "done", <-body)
	require.NoError(t, <-deleted)
}

func TestDelete_DoesNotWaitForTunnel(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	i := f.createRunning("u")
	echo := newTarget(t)
	targetURL, err := url.Parse(echo.URL)
	require.NoError(t, err)
	res := sendRaw(t, i, fmt.Sprintf("CONNECT %s HTTP/1.1\r\nHost: %[1]s\r\n\r\n", targetURL.Host))
	require.Equal(t, http.StatusOK, res.StatusCode)
	local.SetProcessTimeouts(f.Provider, waitTimeout, time.Hour) // the process must exit without SIGKILL
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	require.NoError(t, f.Delete(ctx, i.ID))
	require.Empty(t, f.processes())
}
