package fleettest

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
	"github.com/egressfleet/egressfleet/testsuite/harness/traffic"
)

// Traffic sends HTTP and HTTPS requests through a gateway, and never retries one.
type Traffic struct {
	t      *testing.T
	source *traffic.Source[traffic.Request]
}

// StartTraffic sends requests to a site of its own, until Stop is called or the test ends.
func StartTraffic(t *testing.T, gateway string) *Traffic {
	t.Helper()
	const (
		clients = 4 // for each of HTTP and HTTPS
		pause   = 200 * time.Millisecond
	)
	site := testsite.Hello(t)
	s := &Traffic{t: t, source: traffic.NewSource[traffic.Request](t.Context())}
	for _, server := range slices.Repeat([]*httptest.Server{site.Plain, site.Secure}, clients) {
		s.source.Repeat(pause, func() traffic.Request { return SendHello(t.Context(), gateway, server) })
	}
	t.Cleanup(func() { s.source.Stop() })
	return s
}

// SendHello requests a server of testsite.Hello through a proxy, and checks the page.
func SendHello(ctx context.Context, proxy string, server *httptest.Server) traffic.Request {
	via, err := url.Parse(proxy)
	if err != nil {
		return traffic.Request{Err: err}
	}
	transport := traffic.Transport(via, &tls.Config{RootCAs: rootsOf(server)})
	r := traffic.Send(ctx, transport, http.MethodGet, server.URL)
	if r.Err == nil && !strings.HasPrefix(r.Body, "hello ") {
		r.Err = fmt.Errorf("wrong body %q", r.Body)
	}
	return r
}

// WaitServedBy waits until each of the members has served another request.
func (s *Traffic) WaitServedBy(members []string) {
	s.t.Helper()
	require.NotEmpty(s.t, members)
	start := time.Now()
	Eventually(s.t, func() bool {
		served := map[string]bool{}
		for _, r := range s.source.Results() {
			if r.Err == nil && r.Start.After(start) {
				served[r.Member] = true
			}
		}
		return !slices.ContainsFunc(members, func(name string) bool { return !served[name] })
	}, "the gateway does not use all of %v", members)
}

// Stop lets the requests in flight finish.
func (s *Traffic) Stop() (sent int, failures []traffic.Request) {
	requests := s.source.Stop()
	return len(requests), traffic.Failures(requests)
}
