//go:build tools

package e2e

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

var soakPage = strings.Repeat("a page of the soak\n", 200)

// serveSoakPage answers for every site of the soak.
func serveSoakPage(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	switch r.URL.Path {
	case "/robots.txt":
		_, _ = io.WriteString(w, "User-agent: *\nDisallow: /private\n")
	case "/forbidden":
		w.WriteHeader(http.StatusForbidden)
	case "/limited":
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
	case "/unfinished":
		_, _ = io.WriteString(w, soakPage)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	default:
		_, _ = io.WriteString(w, soakPage)
	}
}

// serveOn serves HTTP until ctx ends, with TLS if config is not nil. It sets no timeout, since the gateway may keep a
// connection that carries nothing.
func serveOn(ctx context.Context, t *testing.T, address string, config *tls.Config, h http.HandlerFunc) *http.Server {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	require.NoError(t, err)
	if config != nil {
		listener = tls.NewListener(listener, config)
	}
	server := &http.Server{
		Handler:     h,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
	}
	go func() { _ = server.Serve(listener) }()
	context.AfterFunc(ctx, func() { _ = server.Close() })
	return server
}

// soakSite is one server that stands for any number of sites.
type soakSite struct {
	ip            string
	plain, secure string // host:port
}

func startSoakSite(t *testing.T) soakSite {
	t.Helper()
	s := soakSite{ip: ownSiteAddress()}
	s.plain = fmt.Sprint(s.ip, ":", fleettest.Port(t))
	s.secure = fmt.Sprint(s.ip, ":", fleettest.Port(t))

	ca, err := tls.X509KeyPair(siteCA(t).PEM, siteCA(t).KeyPEM)
	require.NoError(t, err)
	forAddress := siteCA(t).Issue(t, s.ip)
	addressLeaf, err := x509.ParseCertificate(forAddress.Certificate[0])
	require.NoError(t, err)
	issue := func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if hello.ServerName == "" {
			return &forAddress, nil
		}
		template := &x509.Certificate{DNSNames: []string{hello.ServerName}, NotAfter: ca.Leaf.NotAfter}
		der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, addressLeaf.PublicKey, ca.PrivateKey)
		return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: forAddress.PrivateKey}, err
	}
	config := &tls.Config{GetCertificate: issue, NextProtos: []string{"h2", "http/1.1"}, CurvePreferences: cheapCurves}
	serveOn(t.Context(), t, s.plain, nil, serveSoakPage)
	serveOn(t.Context(), t, s.secure, config, serveSoakPage)
	return s
}

// cheapCurves leaves out the post-quantum key exchange, to save CPU time.
var cheapCurves = []tls.CurveID{tls.X25519}

// soakExit is an entry of the list. It takes every name to the soakSite, and so resolves none.
type soakExit struct {
	t        *testing.T
	site     soakSite
	address  string
	tls      *tls.Config // nil for an entry with the scheme http
	password int
	banned   bool // by the sites that have the page /banning

	server *http.Server
	cancel context.CancelFunc
}

func newSoakExit(t *testing.T, site soakSite) *soakExit {
	t.Helper()
	return &soakExit{t: t, site: site, address: fmt.Sprint("127.0.0.1:", fleettest.Port(t))}
}

func (e *soakExit) listEntry() string {
	scheme := "http"
	if e.tls != nil {
		scheme = "https"
	}
	return fmt.Sprintf("%s://soak:password%d@%s\n", scheme, e.password, e.address)
}

// refuse closes the exit's port and cuts its connections.
func (e *soakExit) refuse() {
	if e.server == nil {
		return
	}
	_ = e.server.Close()
	e.cancel()
}

// work makes the exit serve requests.
func (e *soakExit) work() { e.restart(e.proxy) }

// hang makes the exit accept connections and answer nothing.
func (e *soakExit) hang() {
	e.restart(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
}

func (e *soakExit) restart(handler http.HandlerFunc) {
	e.refuse()
	ctx, cancel := context.WithCancel(e.t.Context())
	e.cancel = cancel
	e.server = serveOn(ctx, e.t, e.address, e.tls, handler)
}

func (e *soakExit) proxy(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Method == http.MethodConnect:
		e.tunnel(w, r)
	case e.banned && r.URL.Path == "/banning":
		w.WriteHeader(http.StatusForbidden)
	default:
		serveSoakPage(w, r)
	}
}

func (e *soakExit) tunnel(w http.ResponseWriter, r *http.Request) {
	address := e.site.secure
	if strings.HasSuffix(r.Host, ":80") {
		address = e.site.plain
	}
	site, err := net.Dial("tcp", address)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer site.Close()
	gateway, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer gateway.Close()
	stop := context.AfterFunc(r.Context(), func() { _ = site.Close() })
	defer stop()

	_, _ = io.WriteString(gateway, "HTTP/1.1 200 OK\r\n\r\n")
	go func() {
		_, _ = io.Copy(site, buffered)
		_ = site.Close()
	}()
	_, _ = io.Copy(gateway, site)
}
