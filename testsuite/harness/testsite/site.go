// Package testsite is the site that suites crawl. It serves HTTP and HTTPS, and keeps the log by which a test judges
// what has reached it.
package testsite

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
)

// Answer writes the response to a visit.
type Answer func(http.ResponseWriter, *http.Request, Visit)

// Options describes a site. The zero value serves ServePage on 127.0.0.1.
type Options struct {
	Answer Answer
	// Serial keeps the calls of Answer from overlapping, and in the order of the log. An Answer may then have state.
	Serial bool
	// Logs selects the requests for the log. Nil selects all.
	Logs func(*http.Request) bool
	// OnConnect is called for each new connection, even one that never carries a request.
	OnConnect func(net.Conn)

	IP            string
	StandardPorts bool // 80 and 443 instead of free ports, for a test that has a network namespace
	// Listen replaces net.Listen, such as with a function that enters a network namespace.
	Listen func(network, address string) (net.Listener, error)
	// TLS defaults to httptest's certificate, which all sites share, and to HTTP/1.1.
	TLS *tls.Config
}

// LogNothing is an Options.Logs for a site with more traffic than a log should hold.
func LogNothing(*http.Request) bool { return false }

// WithHTTP2 returns an Options.TLS that also offers HTTP/2.
func WithHTTP2(certificate ...tls.Certificate) *tls.Config {
	return &tls.Config{NextProtos: []string{"h2", "http/1.1"}, Certificates: certificate}
}

// Site is a running site.
type Site struct {
	IP            string
	Plain, Secure *httptest.Server

	opts Options
	turn sync.Mutex // for Options.Serial

	mu     sync.Mutex
	visits []Visit
}

// Serve starts a site. The caller must close it.
func Serve(o Options) (*Site, error) {
	if o.Answer == nil {
		o.Answer = ServePage
	}
	if o.Listen == nil {
		o.Listen = net.Listen
	}
	s := &Site{IP: cmp.Or(o.IP, "127.0.0.1"), opts: o}

	var err error
	s.Plain, err = s.newServer("80")
	if err != nil {
		return nil, err
	}
	s.Secure, err = s.newServer("443")
	if err != nil {
		return nil, errors.Join(err, s.Plain.Listener.Close())
	}
	s.Secure.TLS = o.TLS
	s.Plain.Start()
	s.Secure.StartTLS()
	return s, nil
}

func (s *Site) newServer(standardPort string) (*httptest.Server, error) {
	port := "0"
	if s.opts.StandardPorts {
		port = standardPort
	}
	listener, err := s.opts.Listen("tcp", net.JoinHostPort(s.IP, port))
	if err != nil {
		return nil, err
	}
	config := &http.Server{ //nolint:gosec // no timeout, because a gateway may keep a connection that carries nothing
		Handler:  s,
		ErrorLog: log.New(io.Discard, "", 0), // clients reject certificates and abandon handshakes
		ConnState: func(conn net.Conn, state http.ConnState) {
			if state == http.StateNew && s.opts.OnConnect != nil {
				s.opts.OnConnect(conn)
			}
		},
	}
	return &httptest.Server{Listener: listener, Config: config}, nil
}

// AddPort serves plain HTTP on one more port, and returns its address.
func (s *Site) AddPort() (string, error) {
	listener, err := s.opts.Listen("tcp", net.JoinHostPort(s.IP, "0"))
	if err != nil {
		return "", err
	}
	go func() { _ = s.Plain.Config.Serve(listener) }()
	return listener.Addr().String(), nil
}

// Close closes every port and connection, and waits for the answers in progress.
func (s *Site) Close() {
	_ = s.Plain.Config.Close()
	_ = s.Secure.Config.Close()
	s.Plain.Close()
	s.Secure.Close()
}

func (s *Site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.opts.Serial {
		s.turn.Lock()
		defer s.turn.Unlock()
	}
	v := Visit{Path: r.URL.Path, From: netip.MustParseAddrPort(r.RemoteAddr), Secure: r.TLS != nil}
	if s.opts.Logs == nil || s.opts.Logs(r) {
		s.mu.Lock()
		s.visits = append(s.visits, v)
		s.mu.Unlock()
	}
	s.opts.Answer(w, r, v)
}
