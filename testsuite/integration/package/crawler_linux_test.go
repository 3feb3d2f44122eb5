//go:build tools

package packaging

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
	"github.com/egressfleet/egressfleet/testsuite/harness/traffic"
)

// crawler requests a site on the machine through the machine's gateway. It opens a connection for each request and
// never retries, so it notices a closed port.
type crawler struct {
	t         *testing.T
	transport *http.Transport
	site      string
}

func newCrawler(m *machine, token string) *crawler {
	m.t.Helper()
	site := testsite.Start(m.t, testsite.Options{Listen: m.listen})
	gateway := &url.URL{Scheme: "http", User: url.UserPassword("pool-default", token), Host: "127.0.0.1:8888"}
	transport := traffic.Transport(gateway, nil)
	transport.DialContext = m.dial
	return &crawler{t: m.t, transport: transport, site: site.Plain.URL}
}

func (c *crawler) fetch() traffic.Request {
	return traffic.Send(c.t.Context(), c.transport, http.MethodGet, c.site)
}

// during crawls from before change until after it, and requires every request to succeed.
func (c *crawler) during(change func()) {
	c.t.Helper()
	source := traffic.NewSource[traffic.Request](c.t.Context())
	source.Repeat(fleettest.Tick/5, c.fetch)
	awaitMoreRequests := func() {
		target := len(source.Results()) + 10
		fleettest.Eventually(c.t, func() bool { return len(source.Results()) >= target })
	}

	awaitMoreRequests()
	change()
	awaitMoreRequests()
	requests := source.Stop()
	require.Empty(c.t, traffic.Failures(requests), "of %d requests", len(requests))
	c.t.Logf("%d requests, none failed", len(requests))
}
