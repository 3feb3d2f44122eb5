//go:build tools

package packaging

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// crawler requests a site on the machine through the machine's gateway. It opens a connection for each request and
// never retries, so it notices a closed port.
type crawler struct {
	t      *testing.T
	client *http.Client
	site   string
}

func newCrawler(m *machine, token string) *crawler {
	m.t.Helper()
	site := &httptest.Server{
		Listener: m.listen(),
		Config: &http.Server{
			Handler:           http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
			ReadHeaderTimeout: fleettest.Timeout,
		},
	}
	site.Start()
	m.t.Cleanup(site.Close)
	gateway := &url.URL{Scheme: "http", User: url.UserPassword("pool-default", token), Host: "127.0.0.1:8888"}
	transport := &http.Transport{Proxy: http.ProxyURL(gateway), DialContext: m.dial, DisableKeepAlives: true}
	return &crawler{t: m.t, client: &http.Client{Transport: transport, Timeout: fleettest.Timeout}, site: site.URL}
}

func (c *crawler) fetch() error {
	res, err := c.client.Get(c.site)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", res.Status, body)
	}
	return err
}

// during crawls from before change until after it, and requires every request to succeed.
func (c *crawler) during(change func()) {
	c.t.Helper()
	ctx, stop := context.WithCancel(c.t.Context())
	defer stop()
	var (
		requests atomic.Int64
		failures []error // valid once done is closed
	)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if err := c.fetch(); err != nil {
				failures = append(failures, err)
			}
			requests.Add(1)
			_ = sleep.For(ctx, fleettest.Tick/5) // the loop's condition checks ctx
		}
	}()
	awaitMoreRequests := func() {
		target := requests.Load() + 10
		fleettest.Eventually(c.t, func() bool { return requests.Load() >= target })
	}

	awaitMoreRequests()
	change()
	awaitMoreRequests()
	stop()
	<-done
	require.Empty(c.t, failures, "of %d requests", requests.Load())
	c.t.Logf("%d requests, none failed", requests.Load())
}
