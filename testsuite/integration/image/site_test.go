//go:build integration && linux

package image

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
)

// pageTime is how long a page takes, so that requests are in flight whenever a Pod stops.
const pageTime = 100 * time.Millisecond

// site serves HTTP and HTTPS as kubelab.HostName. It answers with the client's address, so it is also
// a target for health probes.
type site struct {
	ca certificates.Certificate

	mu     sync.Mutex
	visits map[string]int  // by the parameter "page"
	exits  map[string]bool // the addresses from which pages were requested
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{ca: certificates.New(t, time.Hour), visits: map[string]int{}, exits: map[string]bool{}}
	s.server(t, "80").Start()
	secure := s.server(t, "443")
	secure.TLS = &tls.Config{Certificates: []tls.Certificate{s.ca.Issue(t, kubelab.HostAddress)}}
	secure.StartTLS()
	return s
}

func (s *site) server(t *testing.T, port string) *httptest.Server {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(kubelab.HostAddress, port))
	require.NoError(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: s}}
	t.Cleanup(server.Close)
	return server
}

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	exit, _, _ := net.SplitHostPort(r.RemoteAddr)
	if page := r.URL.Query().Get("page"); page != "" {
		s.mu.Lock()
		s.visits[page]++
		s.exits[exit] = true
		s.mu.Unlock()
		_ = sleep.For(r.Context(), pageTime)
	}
	_, _ = fmt.Fprintf(w, `{"ip": %q}`+"\n", exit)
}
