//go:build tools

package upgrade

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// There are many sites, so each gateway almost certainly owns some.
func TestUpgrade_PeersOfTwoReleasesShareRatesAndPauses(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, previousRelease(t).version, func(t *testing.T, from release) {
		const siteCount, requests, spacing = 8, 4, 500 * time.Millisecond
		const settings = `gateway: {sharedRate: true, sites: [{match: "*", rate: 2, robots: ignore}]}`
		exit := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(*httputil.ProxyRequest) {}})
		t.Cleanup(exit.Close)
		var gateways []*fleettest.Gateway
		for _, bin := range []string{from.build(t), fleettest.Programs()} {
			f := fleettest.NewLocalWithoutTemporal(t)
			f.Bin = bin
			gateways = append(gateways, f.NewGateway(
				"--config", f.Write("gateway.yaml", settings),
				"--gateway-upstreams-file", f.Write("list.txt", exit.URL)))
		}
		fleettest.StartPeers(gateways...)

		var sites []*testsite.Site
		for range siteCount {
			sites = append(sites, testsite.StartOwn(t, func(w http.ResponseWriter, r *http.Request, _ testsite.Visit) {
				if pause := r.URL.Query().Get("pause"); pause != "" {
					w.Header().Set("Retry-After", pause)
					w.WriteHeader(http.StatusTooManyRequests)
				}
			}))
		}
		fetch := func(g *fleettest.Gateway, site *testsite.Site, query string) int {
			return fleettest.StatusThrough(t, g.URL, fmt.Sprintf("%s/%d?%s", site.Plain.URL, site.VisitCount(), query))
		}

		// A busy machine only makes these crawls longer. Each begins with a short pause, so the new gateway is slowed.
		var crawls sync.WaitGroup
		for _, site := range sites {
			crawls.Go(func() {
				assert.Equal(t, http.StatusTooManyRequests, fetch(gateways[1], site, "pause=1"))
				began := time.Now()
				var clients sync.WaitGroup
				for _, g := range gateways {
					clients.Go(func() {
						for range requests {
							assert.Equal(t, http.StatusOK, fetch(g, site, ""))
						}
					})
				}
				clients.Wait()
				assert.GreaterOrEqual(t, time.Since(began), (2*requests-2)*spacing)
			})
		}
		crawls.Wait()

		for i, refused := range gateways {
			require.Equal(t, http.StatusTooManyRequests, fetch(refused, sites[i], "pause=600"))
			other := gateways[1-i]
			other.WaitUntil(func() bool {
				var traffic v1.Statistics
				hasAnswered := other.API.GetJSON("/v1/sites?site="+sites[i].IP, &traffic)
				return hasAnswered && time.Until(traffic.Sites[0].PausedUntil) > time.Minute
			})
		}
		for _, g := range gateways {
			require.NoError(t, g.Stop(syscall.SIGTERM))
			require.NotContains(t, g.Log.String(), "cannot share limits")
		}
	})
}
