package broad

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
)

const (
	exitCount = 4
	// The times that an exit takes to connect or to fail, that a site takes to answer, and that Squid waits for a
	// silent host.
	connectTime, answerTime, silenceTime = 50 * time.Millisecond, 150 * time.Millisecond, time.Minute
	// siteIdleTime is Apache's default.
	siteIdleTime = 5 * time.Second
	retryAfter   = 2 * time.Second
	pageBytes    = 8 << 10
)

var pageText = strings.Repeat("x", pageBytes)

// exits are proxies that fail as Squid 5.7 does. They play the sites themselves, and dial nothing.
type exits struct {
	web     web
	log     siteLog
	urls    []string
	caPEM   []byte
	tunnels tunnelListener
	servers []*http.Server
}

// startExits serves a web. The caller must call close, even after an error.
func startExits(ctx context.Context, w web) (*exits, error) {
	e := &exits{web: w, tunnels: tunnelListener{conns: make(chan net.Conn), done: make(chan struct{})}}
	config, err := e.newTLSConfig()
	if err != nil {
		return e, err
	}
	e.serve(tls.NewListener(e.tunnels, config), e.serveSite, siteIdleTime)
	for range exitCount {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return e, err
		}
		e.urls = append(e.urls, "http://"+l.Addr().String())
		e.serve(l, e.serveProxy, 2*time.Minute)
	}
	return e, nil
}

func (e *exits) serve(l net.Listener, handler http.HandlerFunc, idleTime time.Duration) {
	server := &http.Server{
		Handler: handler, ReadHeaderTimeout: time.Minute, IdleTimeout: idleTime,
		ErrorLog: log.New(io.Discard, "", 0), // of the handshakes with bad certificates
	}
	e.servers = append(e.servers, server)
	go func() { _ = server.Serve(l) }()
}

func (e *exits) close() (err error) {
	for _, server := range e.servers {
		err = errors.Join(err, server.Close())
	}
	return err
}

// newTLSConfig offers HTTP/2 at every second host.
func (e *exits) newTLSConfig() (*tls.Config, error) {
	certificate, key, err := ca.Generate(nil, time.Now())
	if err != nil {
		return nil, err
	}
	e.caPEM = certificate
	issuer, err := ca.FromPEM(certificate, key)
	if err != nil {
		return nil, err
	}
	getCertificate := func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if e.web.hostNamed(hello.ServerName).kind == badCertificate {
			return issuer.Certificate("another.test")
		}
		return issuer.Certificate(hello.ServerName)
	}
	withHTTP2 := &tls.Config{GetCertificate: getCertificate, NextProtos: []string{"h2", "http/1.1"}}
	chooseProtocols := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if e.web.hostNamed(hello.ServerName).random.IntN(2) == 0 {
			return withHTTP2, nil
		}
		return &tls.Config{GetCertificate: getCertificate}, nil
	}
	return &tls.Config{GetConfigForClient: chooseProtocols}, nil
}

func (e *exits) serveProxy(w http.ResponseWriter, r *http.Request) {
	delay := connectTime
	status := http.StatusServiceUnavailable
	squidError := ""
	switch e.web.hostNamed(r.URL.Hostname()).kind {
	case unknownName:
		status = http.StatusBadGateway
		squidError = "ERR_READ_ERROR 0"
		if r.Method == http.MethodConnect {
			status = http.StatusInternalServerError
			squidError = "ERR_CANNOT_FORWARD 0"
		}
	case refusing:
		squidError = "ERR_CONNECT_FAIL 111"
	case silent:
		squidError = "ERR_CONNECT_FAIL 110"
		delay = silenceTime
	default:
	}
	if err := sleep.For(r.Context(), delay); err != nil {
		return
	}
	switch {
	case squidError != "":
		w.Header().Set("Server", "squid")
		w.Header().Set("X-Squid-Error", squidError)
		w.WriteHeader(status)
	case r.Method == http.MethodConnect:
		e.openTunnel(w)
	default:
		e.serveSite(w, r)
	}
}

func (e *exits) openTunnel(w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	_, _ = io.WriteString(conn, "HTTP/1.1 200 Connection established\r\n\r\n") // the handshake notices an error
	select {
	case e.tunnels.conns <- conn:
	case <-e.tunnels.done:
		_ = conn.Close()
	}
}

func (e *exits) serveSite(w http.ResponseWriter, r *http.Request) {
	h := e.web.hostNamed(r.Host)
	isRefused := e.log.record(h, r.Host, r.URL.Path)
	if err := sleep.For(r.Context(), answerTime); err != nil {
		return
	}
	switch {
	case isRefused:
		w.Header().Set("Retry-After", strconv.Itoa(int(retryAfter.Seconds())))
		w.WriteHeader(http.StatusTooManyRequests)
	case h.kind == parked:
		w.Header().Set("Location", "https://"+seller+r.URL.Path)
		w.WriteHeader(http.StatusFound)
	case h.kind == movedToWWW && r.Host == h.name:
		w.Header().Set("Location", h.scheme()+"://www."+h.name+r.URL.Path)
		w.WriteHeader(http.StatusMovedPermanently)
	case r.URL.Path != robotsPath:
		_, _ = io.WriteString(w, pageText)
	case h.hasRobots:
		_, _ = io.WriteString(w, h.robots()) //nolint:gosec // generated text
	default:
		http.NotFound(w, r)
	}
}

// tunnelListener accepts the tunnels that the exits have opened.
type tunnelListener struct {
	conns chan net.Conn
	done  chan struct{}
}

func (l tunnelListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l tunnelListener) Close() error {
	close(l.done)
	return nil
}

func (tunnelListener) Addr() net.Addr { return new(net.TCPAddr) }
