// Package echo implements an unauthenticated HTTPS probe target that returns the client's IP
// address.
package echo

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"time"
)

// Path is the only path served.
const Path = "/"

const (
	// headerTimeout closes idle and slow connections.
	headerTimeout  = 5 * time.Second
	maxHeaderBytes = 8 << 10
	// stopTimeout lets responses in flight finish.
	stopTimeout = 2 * time.Second
)

// Server responds with {"ip": "203.0.113.7"}. Its private key exists only in memory.
type Server struct {
	certificate tls.Certificate
	roots       *x509.CertPool
}

// New returns a server with a self-signed certificate for the given names or IP addresses. The
// default is loopback.
func New(hosts ...string) (*Server, error) {
	if len(hosts) == 0 {
		hosts = []string{"127.0.0.1", "::1", "localhost"}
	}
	certificate, err := selfSigned(hosts)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(certificate.Leaf)
	return &Server{certificate: certificate, roots: roots}, nil
}

// Roots returns a pool that contains only this server's certificate.
func (s *Server) Roots() *x509.CertPool { return s.roots }

// Serve serves on l until ctx is done, then closes l and returns nil. It returns an error if
// serving fails earlier.
func (s *Server) Serve(ctx context.Context, l net.Listener, log *slog.Logger) error {
	server := &http.Server{
		Handler: http.HandlerFunc(handleEcho), ReadHeaderTimeout: headerTimeout, ReadTimeout: headerTimeout,
		WriteTimeout: headerTimeout, IdleTimeout: headerTimeout, MaxHeaderBytes: maxHeaderBytes,
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{s.certificate}, MinVersion: tls.VersionTLS12},
		// The prober reports handshake failures, so log them only at debug level.
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		if server.Shutdown(grace) != nil {
			_ = server.Close()
		}
	})
	err := server.ServeTLS(l, "", "")
	if !stop() { // wait for Shutdown, because ServeTLS returns as soon as it starts
		<-stopped
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

func handleEcho(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet || r.URL.Path != Path {
		http.NotFound(w, r)
		return
	}
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		http.Error(w, "the peer has no address", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(map[string]netip.Addr{"ip": peer.Addr().Unmap().WithZone("")})
}
