package e2e

import (
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// startSite starts a server that responds with the client's address.
func startSite(t *testing.T, secure bool) *httptest.Server {
	t.Helper()
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, "hello %s", r.RemoteAddr)
	})
	s := httptest.NewUnstartedServer(h)
	if secure {
		s.StartTLS()
	} else {
		s.Start()
	}
	t.Cleanup(s.Close)
	return s
}

// fetch requests s through proxy, verifying its certificate.
func fetch(t *testing.T, proxy string, s *httptest.Server) string {
	t.Helper()
	roots := x509.NewCertPool()
	if cert := s.Certificate(); cert != nil {
		roots.AddCert(cert)
	}
	return fleettest.Fetch(t, proxy, s.URL, roots)
}

// probe checks p against the worker's echo target, as a health round does.
func (f *fixture) probe(p v1.Proxy) probe.Verdict {
	f.T.Helper()
	roots, err := echo.ReadRoots(f.Path("echo.pem"))
	require.NoError(f.T, err)
	target := probe.Target{Host: "127.0.0.1", Port: f.EchoPort, Roots: roots}
	proxy := probe.Proxy{Address: net.JoinHostPort(p.Status.IP, strconv.Itoa(p.Spec.Port))}
	return new(probe.Prober).Probe(f.T.Context(), target, proxy)
}
