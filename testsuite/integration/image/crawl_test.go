//go:build integration && linux

package image

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
)

const (
	// copies is the number of clients of each kind. The Service picks a Pod for each connection at random.
	copies = 4
	// thinkTime separates a client's requests. Go's client needs a moment to notice that a tunnel was
	// closed with its last response; see docs/guides/gateway.md.
	thinkTime = 100 * time.Millisecond
)

// client sends one request at a time.
type client struct {
	name      string
	method    string
	url       string
	transport *http.Transport
	sent      atomic.Int64
	lost      []error // read only after the crawl has stopped
}

// crawl is a set of clients that never retry.
type crawl struct {
	t       *testing.T
	clients []*client
	api     *client
	stop    func() // lets the requests in flight finish
}

// startCrawl crawls the site through the gateway in three ways. Go repeats a GET that fails on a reused
// connection, but not a POST, so the crawl uses POST.
//
// Crawlers also use the API, for discovery and to report bans, so one more client keeps connecting to that.
func startCrawl(t *testing.T, s *site, gateway *url.URL, api string) *crawl {
	t.Helper()
	c := &crawl{t: t, api: &client{
		name: "api", method: http.MethodGet, url: api + "/healthz", transport: &http.Transport{DisableKeepAlives: true},
	}}
	for i := range copies {
		for _, kind := range []struct {
			name, scheme string
			reuse        bool
		}{{"new-tunnels", "https", false}, {"kept-tunnel", "https", true}, {"plain-http", "http", true}} {
			c.clients = append(c.clients, &client{
				name: fmt.Sprintf("%s-%d", kind.name, i), method: http.MethodPost,
				url: kind.scheme + "://" + kubelab.HostName + "/",
				transport: &http.Transport{
					Proxy: http.ProxyURL(gateway), DisableKeepAlives: !kind.reuse,
					TLSClientConfig: &tls.Config{RootCAs: s.ca.Roots(), ServerName: kubelab.HostAddress},
				},
			})
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.api.run(ctx) })
	for _, each := range c.clients {
		running.Go(func() { each.run(ctx) })
	}
	c.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(c.stop)
	return c
}

func (c *client) run(ctx context.Context) {
	defer c.transport.CloseIdleConnections()
	for sleep.For(ctx, thinkTime) == nil {
		page := fmt.Sprintf("%s-%d", c.name, c.sent.Load())
		if err := c.fetch(context.WithoutCancel(ctx), page); err != nil {
			c.lost = append(c.lost, fmt.Errorf("%s: %s: %w", time.Now().Format(time.StampMilli), page, err))
		}
		c.sent.Add(1)
	}
}

func (c *client) fetch(ctx context.Context, page string) error {
	req, err := http.NewRequestWithContext(ctx, c.method, c.url+"?page="+page, http.NoBody)
	if err != nil {
		return err
	}
	res, err := (&http.Client{Transport: c.transport, Timeout: time.Minute}).Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", res.Status, body)
	}
	return err
}

// waitForProgress waits until every client has sent ten more requests.
func (c *crawl) waitForProgress() {
	c.t.Helper()
	for _, each := range c.clients {
		want := each.sent.Load() + 10
		require.Eventually(c.t, func() bool { return each.sent.Load() >= want }, timeout, tick, each.name)
	}
}

// requireNoLoss stops the crawl. Every request must have been answered, and must have reached the site once.
func (c *crawl) requireNoLoss(s *site) {
	c.t.Helper()
	c.stop()
	var sent int
	var lost []error
	for _, each := range c.clients {
		sent += int(each.sent.Load())
		lost = append(lost, each.lost...)
	}
	c.t.Logf("the crawl sent %d requests and lost %d", sent, len(lost))
	assert.NoError(c.t, errors.Join(lost...), "requests through the gateway")
	assert.NoError(c.t, errors.Join(c.api.lost...), "requests to the API")

	s.mu.Lock()
	defer s.mu.Unlock()
	require.Len(c.t, s.visits, sent)
	for page, visits := range s.visits {
		require.Equal(c.t, 1, visits, page)
	}
}
