//go:build tools

package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const (
	trafficClients  = 4 // for each of HTTP and HTTPS
	trafficInterval = 200 * time.Millisecond
)

var nextHopPattern = regexp.MustCompile(`next-hop="default/([^"]*)"`)

// sentRequest is the outcome of one request through the gateway.
type sentRequest struct {
	start, end time.Time
	member     string // the proxy that accepted it, if any
	err        error
}

func (r sentRequest) String() string {
	return fmt.Sprintf("%s via %q: %v\n", r.start.Format(time.StampMilli), r.member, r.err)
}

// steadyTraffic sends HTTP and HTTPS requests through a gateway. Each has a new connection, so the
// client never retries one.
type steadyTraffic struct {
	t       *testing.T
	cancel  context.CancelFunc
	clients sync.WaitGroup

	mu       sync.Mutex
	requests []sentRequest
}

func startTraffic(t *testing.T, gateway string) *steadyTraffic {
	t.Helper()
	via, err := url.Parse(gateway)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	s := &steadyTraffic{t: t, cancel: cancel}
	for _, site := range slices.Repeat([]*httptest.Server{startSite(t, false), startSite(t, true)}, trafficClients) {
		s.clients.Go(func() {
			for sleep.For(ctx, trafficInterval) == nil {
				r := sentRequest{start: time.Now()}
				r.err = r.send(t.Context(), via, site)
				r.end = time.Now()
				s.mu.Lock()
				s.requests = append(s.requests, r)
				s.mu.Unlock()
			}
		})
	}
	t.Cleanup(s.clients.Wait)
	return s
}

func (r *sentRequest) send(ctx context.Context, gateway *url.URL, site *httptest.Server) error {
	transport := site.Client().Transport.(*http.Transport).Clone()
	transport.Proxy, transport.DisableKeepAlives = http.ProxyURL(gateway), true
	transport.OnProxyConnectResponse = func(_ context.Context, _ *url.URL, _ *http.Request, resp *http.Response) error {
		return r.checkResponse(resp)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, site.URL, nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Client{Transport: transport, Timeout: fleettest.Timeout}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if err := r.checkResponse(resp); err != nil {
		return err
	}
	body, err := io.ReadAll(resp.Body)
	if err == nil && !strings.HasPrefix(string(body), "hello ") {
		return fmt.Errorf("wrong body %q", body)
	}
	return err
}

// checkResponse notes the member only after a success. An error from the gateway names the last
// proxy that it tried, which may have been dead before the request arrived.
func (r *sentRequest) checkResponse(resp *http.Response) error {
	status := resp.Header.Get("Proxy-Status")
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s (%s)", resp.Status, status)
	}
	if match := nextHopPattern.FindStringSubmatch(status); match != nil {
		r.member = match[1]
	}
	return nil
}

// waitServedBy waits until each of the members has served another request.
func (s *steadyTraffic) waitServedBy(members []string) {
	s.t.Helper()
	require.NotEmpty(s.t, members)
	start := time.Now()
	fleettest.Eventually(s.t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		served := map[string]bool{}
		for _, r := range s.requests {
			served[r.member] = served[r.member] || r.err == nil && r.start.After(start)
		}
		return !slices.ContainsFunc(members, func(name string) bool { return !served[name] })
	}, "the gateway does not use all of %v", members)
}

// stop lets the requests in flight finish.
func (s *steadyTraffic) stop() (sent int, failures []sentRequest) {
	s.cancel()
	s.clients.Wait()
	return len(s.requests), slices.DeleteFunc(slices.Clone(s.requests), func(r sentRequest) bool { return r.err == nil })
}
