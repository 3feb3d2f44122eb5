// Package testexit runs the exits of a gateway's list: a real Squid, or a stub where a suite needs faults.
package testexit

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
)

// Stub is a CONNECT proxy. It looks up no name, so a suite can invent any number of sites.
type Stub struct {
	// Address is where it listens, and its IP address is the one that sites see. Start fills in a port of 0.
	Address string
	TLS     *tls.Config // nil for the scheme http
	// Resolve returns the address to connect to for a requested host:port.
	Resolve func(target string) string
	// Intercept sees each request first, and reports whether it has answered it. It may be nil.
	Intercept func(http.ResponseWriter, *http.Request) bool

	stop func()
}

// Start serves with the current fields until Stop is called or ctx is done. A stub that is running is stopped first.
func (s *Stub) Start(ctx context.Context) error {
	s.Stop()
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", s.Address)
	if err != nil {
		return err
	}
	s.Address = listener.Addr().String()
	if s.TLS != nil {
		listener = tls.NewListener(listener, s.TLS)
	}

	ctx, cancel := context.WithCancel(ctx)
	settings := *s
	server := &http.Server{ //nolint:gosec // no timeout, because a gateway may keep a connection that carries nothing
		Handler:     http.HandlerFunc(settings.serve),
		BaseContext: func(net.Listener) context.Context { return ctx },
		ErrorLog:    log.New(io.Discard, "", 0),
	}
	s.stop = func() {
		_ = server.Close()
		_ = listener.Close() // which the server knows only once Serve has begun
		cancel()
	}
	context.AfterFunc(ctx, s.stop)
	go func() { _ = server.Serve(listener) }()
	return nil
}

// Stop closes the port, and cuts every connection and tunnel.
func (s *Stub) Stop() {
	if s.stop != nil {
		s.stop()
	}
}

// Hang is an Intercept that never answers.
func Hang(_ http.ResponseWriter, r *http.Request) bool {
	<-r.Context().Done()
	panic(http.ErrAbortHandler)
}

func (s *Stub) serve(w http.ResponseWriter, r *http.Request) {
	if s.Intercept != nil {
		if answered := s.Intercept(w, r); answered {
			return
		}
	}
	if r.Method != http.MethodConnect { // such as the gateway's check that the proxy is running
		w.WriteHeader(http.StatusBadRequest)
		return
	}

	ip, _, _ := net.SplitHostPort(s.Address)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
	site, err := dialer.DialContext(r.Context(), "tcp", s.Resolve(r.Host))
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	context.AfterFunc(r.Context(), func() { _ = site.Close() })
	gateway, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer gateway.Close()

	_, _ = io.WriteString(gateway, "HTTP/1.1 200 Connection established\r\n\r\n")
	go func() {
		_, _ = io.Copy(site, buffered)
		_ = site.Close()
	}()
	_, _ = io.Copy(gateway, site)
}
