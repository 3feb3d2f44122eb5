package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// startSharing runs gateways that list each other, and share a rate for each site.
func (f gatewayFarm) startSharing(count int, rate float64) (workers []*fleettest.Gateway) {
	f.T.Helper()
	for range count {
		workers = append(workers, f.newGateway("--gateway-shared-rate=true", fmt.Sprint("--gateway-site-rate=", rate)))
	}
	fleettest.StartPeers(workers...)
	return workers
}

// crawlTogether sends requests to each of many sites through each gateway at once, so every gateway owns some of the
// sites. It returns the time that the quickest site took.
func (f gatewayFarm) crawlTogether(workers []*fleettest.Gateway, requests int) (quickest time.Duration) {
	const sites = 12
	begin := time.Now()
	var first sync.Once
	var all sync.WaitGroup
	for i := range sites {
		all.Go(func() {
			var atSite sync.WaitGroup
			for _, w := range workers {
				atSite.Go(func() { f.crawlRepeatedly(w, fmt.Sprintf("http://shop%d.test/", i), requests) })
			}
			atSite.Wait()
			first.Do(func() { quickest = time.Since(begin) })
		})
	}
	all.Wait()
	return quickest
}

func (f gatewayFarm) crawlRepeatedly(w *fleettest.Gateway, page string, requests int) {
	proxy := &url.URL{Scheme: "https", Host: w.Address, User: url.UserPassword("any", "prices")}
	transport := &http.Transport{Proxy: http.ProxyURL(proxy), TLSClientConfig: f.tls}
	defer transport.CloseIdleConnections()
	for range requests {
		resp, err := (&http.Client{Transport: transport, Timeout: fleettest.Timeout}).Get(page)
		if !assert.NoError(f.T, err) {
			return
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		assert.Equal(f.T, http.StatusOK, resp.StatusCode)
	}
}

// A busy machine only makes a crawl longer, so the lower bounds do not depend on its speed.
func TestGateways_ShareOneRateThroughAFreezeAndAKill(t *testing.T) {
	t.Parallel()
	const (
		spacing  = 200 * time.Millisecond
		requests = 6
	)
	f := newGatewayFarm(t)
	workers := f.startSharing(3, 1/spacing.Seconds())
	requireShared := func(workers []*fleettest.Gateway) {
		t.Helper()
		overshoot := len(workers) // the guide allows each gateway one early start when an owner changes
		gaps := len(workers)*requests - 1 - overshoot
		require.GreaterOrEqual(t, f.crawlTogether(workers, requests), time.Duration(gaps)*spacing)
	}
	requireShared(workers)

	workers[2].Signal(syscall.SIGSTOP)
	requireShared(workers[:2])
	workers[2].Signal(syscall.SIGCONT)
	requireShared(workers)

	workers[0].Kill()
	requireShared(workers[1:])
}
