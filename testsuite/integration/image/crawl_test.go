//go:build integration && linux

package image

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
	"github.com/egressfleet/egressfleet/testsuite/harness/traffic"
)

const (
	// copies is the number of clients of each kind. They have one address, so the Service sends them all to one Pod,
	// and to another once that stops.
	copies = 4
	// thinkTime separates a client's requests. Go's client needs a moment to notice that a tunnel was
	// closed with its last response; see docs/guides/gateway.md.
	thinkTime = 100 * time.Millisecond
)

// crawl is a set of clients that never retry.
type crawl struct {
	t          *testing.T
	pages, api *traffic.Source[traffic.Request]
	sent       map[string]*atomic.Int64 // by client
	transports []*http.Transport
}

// startCrawl crawls the site through the gateway in three ways.
//
// Crawlers also use the API, for discovery and to report bans, so one more client keeps connecting to that.
func startCrawl(t *testing.T, gateway *url.URL, api string) *crawl {
	t.Helper()
	c := &crawl{
		t:     t,
		pages: traffic.NewSource[traffic.Request](t.Context()),
		api:   traffic.NewSource[traffic.Request](t.Context()),
		sent:  map[string]*atomic.Int64{},
	}
	direct := traffic.Transport(nil, nil)
	c.api.Repeat(thinkTime, func() traffic.Request {
		return traffic.Send(t.Context(), direct, http.MethodGet, api+"/healthz")
	})

	trust := &tls.Config{RootCAs: testsite.CA(t).Roots(), ServerName: kubelab.HostAddress}
	for i := range copies {
		for _, kind := range []struct {
			name, scheme string
			reuse        bool
		}{{"new-tunnels", "https", false}, {"kept-tunnel", "https", true}, {"plain-http", "http", true}} {
			transport := traffic.Transport(gateway, trust)
			transport.DisableKeepAlives = !kind.reuse
			c.addClient(fmt.Sprint(kind.name, "-", i), kind.scheme, transport)
		}
	}
	return c
}

func (c *crawl) addClient(name, scheme string, transport *http.Transport) {
	sent := new(atomic.Int64)
	c.sent[name] = sent
	c.transports = append(c.transports, transport)
	c.pages.Repeat(thinkTime, func() traffic.Request {
		defer sent.Add(1)
		page := fmt.Sprintf("%s://%s/pages/%s-%d", scheme, kubelab.HostName, name, sent.Load())
		return traffic.Send(c.t.Context(), transport, http.MethodPost, page)
	})
}

// waitForProgress waits until every client has sent ten more requests.
func (c *crawl) waitForProgress() {
	c.t.Helper()
	for name, sent := range c.sent {
		want := sent.Load() + 10
		require.Eventually(c.t, func() bool { return sent.Load() >= want }, timeout, tick, name)
	}
}

// requireNoLoss stops the crawl. Every request must have been answered, and must have reached the site once.
func (c *crawl) requireNoLoss(s *testsite.Site) {
	c.t.Helper()
	requests := c.pages.Stop()
	for _, transport := range c.transports {
		transport.CloseIdleConnections()
	}
	lost := traffic.Failures(requests)
	c.t.Logf("the crawl sent %d requests and lost %d", len(requests), len(lost))
	assert.Empty(c.t, lost, "requests through the gateway")
	assert.Empty(c.t, traffic.Failures(c.api.Stop()), "requests to the API")

	visits := testsite.CountBy(s.Visits(), testsite.ByPath)
	require.Len(c.t, visits, len(requests))
	for page, count := range visits {
		require.Equal(c.t, 1, count, page)
	}
}
