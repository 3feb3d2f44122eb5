package gateway

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

// newCA returns a CA, and a pool that trusts it.
func (l *lab) newCA(domains ...string) (*ca.Issuer, *x509.CertPool) {
	certificate, key, err := ca.Generate(domains, time.Now())
	require.NoError(l.t, err)
	dir := l.t.TempDir()
	files := keypair.Files{Certificate: filepath.Join(dir, "ca.crt"), Key: filepath.Join(dir, "ca.key")}
	writeLines(l.t, files.Certificate, string(certificate))
	writeLines(l.t, files.Key, string(key))
	issuer, err := ca.Open(files, l.opts.Logger)
	require.NoError(l.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	return issuer, roots
}

// tlsLab is a lab whose gateway has a CA, and whose upstreams lead to an HTTPS site.
type tlsLab struct {
	*lab
	clientHTTP2, siteHTTP2 bool
	clientRoots            *x509.CertPool
	publicCA               *ca.Issuer
	// certificate returns what the site presents through an exit. The default is a valid one.
	certificate func(exit, name string) (*tls.Certificate, error)
	// rawSite, if set, replaces the site's server for HTTP/2 connections.
	rawSite func(*tls.Conn)
	// siteTLS is the base of the site's configuration.
	siteTLS tls.Config
	// plainSite serves requests for http:// URLs.
	plainSite func(*testUpstream, net.Conn, *http.Request)
	// handler serves the site, after the header X-Exit is set.
	handler http.HandlerFunc

	mu    sync.Mutex
	conns []net.Conn // all that the site has accepted
}

func withTLS(l *lab) *tlsLab {
	s := &tlsLab{lab: l, handler: func(w http.ResponseWriter, req *http.Request) { _, _ = io.Copy(w, req.Body) }}
	s.plainSite = serveSite
	l.opts.CA, s.clientRoots = l.newCA()
	s.publicCA, l.opts.SiteRoots = l.newCA()
	s.certificate = func(_, name string) (*tls.Certificate, error) { return s.publicCA.Certificate(name) }
	return s
}

// eachVersion runs test on loopback, with each version of HTTP on each side.
func eachVersion(t *testing.T, test func(*testing.T, *tlsLab)) {
	for _, versions := range [][2]int{{1, 1}, {1, 2}, {2, 1}, {2, 2}} {
		t.Run(fmt.Sprintf("client %d site %d", versions[0], versions[1]), func(t *testing.T) {
			l := withTLS(newLab(t))
			l.clientHTTP2, l.siteHTTP2 = versions[0] == 2, versions[1] == 2
			test(t, l)
		})
	}
}

// requireHTTP2 makes the site refuse a TLS handshake that does not offer HTTP/2.
func (l *tlsLab) requireHTTP2() {
	l.siteHTTP2 = true
	l.siteTLS.GetConfigForClient = certificates.RequireHTTP2
}

// simulateTLS runs test with a simulated clock, and HTTP/1.1 on both sides.
func simulateTLS(t *testing.T, test func(*testing.T, *tlsLab)) {
	simulate(t, func(t *testing.T, l *lab) { test(t, withTLS(l)) })
}

func versions(http2 bool) *http.Protocols {
	p := new(http.Protocols)
	p.SetHTTP1(true)
	p.SetHTTP2(http2)
	return p
}

// tunnelsToSite returns the behaviour of an exit that connects every tunnel to the site.
func (l *tlsLab) tunnelsToSite(exit string) behaviour {
	listener := l.listen()
	config := l.siteTLS.Clone()
	config.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		return l.certificate(exit, hello.ServerName)
	}
	server := &http.Server{
		Protocols: versions(l.siteHTTP2), ErrorLog: log.New(io.Discard, "", 0), TLSConfig: config,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			w.Header().Set("X-Exit", exit)
			l.handler(w, req)
		}),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.conns = append(l.conns, c)
			return ctx
		},
	}
	if raw := l.rawSite; raw != nil {
		server.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
			"h2": func(_ *http.Server, c *tls.Conn, _ http.Handler) { raw(c) },
		}
		server.Protocols, config.NextProtos = nil, []string{"h2"}
	}
	go server.ServeTLS(listener, "", "") //nolint:errcheck // it ends with Close
	l.t.Cleanup(func() { _ = server.Close() })
	return httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
		if req.Method != http.MethodConnect {
			l.plainSite(u, c, req)
			return
		}
		to, err := l.dial(context.Background(), "tcp", listener.Addr().String())
		if err != nil {
			return
		}
		defer to.Close()
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(struct{ io.Writer }{to}, struct{ io.Reader }{c}); _ = to.Close() }()
		_, _ = io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{to})
	})
}

func (l *tlsLab) exits(names ...string) (upstreams []*testUpstream) {
	for _, name := range names {
		upstreams = append(upstreams, l.upstream(name, l.tunnelsToSite(name)))
	}
	return upstreams
}

// siteConnections returns how many connections the site has accepted.
func (l *tlsLab) siteConnections() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns)
}

// cutSiteConnections closes the site's connections without notice.
func (l *tlsLab) cutSiteConnections() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conns {
		_ = c.(*tls.Conn).NetConn().Close()
	}
}

// crawler is an HTTP client of the gateway that trusts only its CA.
type crawler struct {
	*http.Client
	t *testing.T
}

// crawler returns a keep-alive client. proxy is a URL without its host, such as "socks5://tls-intercept:x@".
func (l *tlsLab) crawler(proxy string) crawler {
	proxyURL, err := url.Parse(proxy + l.addr)
	require.NoError(l.t, err)
	transport := &http.Transport{
		Proxy: http.ProxyURL(proxyURL), DialContext: l.dial, Protocols: versions(l.clientHTTP2),
		TLSClientConfig: &tls.Config{RootCAs: l.clientRoots},
	}
	l.t.Cleanup(transport.CloseIdleConnections)
	return crawler{&http.Client{Transport: transport}, l.t}
}

// intercepted is the proxy of a crawler that only asks for interception.
const intercepted = "http://tls-intercept:x@"

func (c crawler) newRequest(method, path string, body io.Reader) *http.Request {
	req, err := http.NewRequestWithContext(c.t.Context(), method, "https://"+site+path, body)
	require.NoError(c.t, err)
	return req
}

// open returns the response with its body unread.
func (c crawler) open(req *http.Request) *http.Response {
	resp, err := c.Do(req)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

func (c crawler) do(req *http.Request) response {
	resp, err := c.Do(req)
	require.NoError(c.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(c.t, err)
	return response{status: resp.StatusCode, header: resp.Header, exit: resp.Header.Get("X-Exit"), body: string(body)}
}

func (c crawler) get(path string) response { return c.do(c.newRequest(http.MethodGet, path, nil)) }

func (c crawler) post(body string) response {
	return c.do(c.newRequest(http.MethodPost, "/", strings.NewReader(body)))
}

// countExits requires n requests to succeed, and counts them by exit.
func (c crawler) countExits(n int) map[string]int {
	counts := map[string]int{}
	for range n {
		got := c.get("/")
		require.Equal(c.t, http.StatusOK, got.status, got.body)
		counts[got.exit]++
	}
	return counts
}

// connect asks for an intercepted tunnel, and returns the reply.
func (c *client) connect(hostport string) response {
	c.send("CONNECT " + hostport + " HTTP/1.1\r\nHost: " + hostport + "\r\nProxy-Authorization: " +
		login{username.InterceptWord, "secret-one"}.basic() + "\r\n\r\n")
	resp, err := http.ReadResponse(c.reader, &http.Request{Method: http.MethodHead})
	require.NoError(c.t, err)
	return response{status: resp.StatusCode, header: resp.Header}
}

// rawTunnel returns an intercepted tunnel in which nothing has been sent.
func (l *tlsLab) rawTunnel(hostport string) *client {
	c := l.client()
	require.Equal(l.t, http.StatusOK, c.connect(hostport).status)
	return c
}

// rawTLS returns the inside of a TLS connection to serverName, in an intercepted tunnel to hostport.
func (l *tlsLab) rawTLS(hostport, serverName string, protocols ...string) *client {
	c := l.rawTunnel(hostport)
	secure := tls.Client(c.Conn, &tls.Config{RootCAs: l.clientRoots, ServerName: serverName, NextProtos: protocols})
	require.NoError(l.t, secure.Handshake())
	c.Conn = secure
	c.reader.Reset(secure)
	return c
}
