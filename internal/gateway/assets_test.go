package gateway

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// getAs sends a plain request with a Sec-Fetch-Dest.
func (l *lab) getAs(destination, host, path string) response {
	c := l.client()
	defer c.Close()
	return c.roundTrip("GET http://" + host + path + " HTTP/1.1\r\nHost: " + host +
		"\r\nSec-Fetch-Dest: " + destination + "\r\n\r\n")
}

// browse requests 3 pages and 12 assets of a host at once.
func (l *robotsLab) browse(host string) {
	var requests sync.WaitGroup
	for _, destination := range []string{"document", "iframe", "empty"} {
		requests.Go(func() { assert.Equal(l.t, http.StatusOK, l.getAs(destination, host, "/page").status) })
	}
	for _, destination := range slices.Repeat([]string{"image", "script", "style", "font"}, 3) {
		requests.Go(func() { assert.Equal(l.t, http.StatusOK, l.getAs(destination, host, "/asset").status) })
	}
	requests.Wait()
}

func TestAssetRate_SpacesAssetsApartFromPages(t *testing.T) {
	t.Parallel()
	const every = `{match: "*", rate: 1, assetRate: 10}`
	for name, row := range map[string]struct {
		rules, robots string
		// The least and the usual time between two requests. all is 0 if pages and assets are apart.
		pages, assets, all time.Duration
	}{
		"with the field":     {rules: every, pages: time.Second, assets: 100 * time.Millisecond},
		"without it":         {rules: `{match: "*", rate: 1}`, all: time.Second},
		"below a lower rate": {rules: every + `, {match: ` + apiHost + `, rate: 0.5}`, all: 2 * time.Second},
		"turned off":         {rules: every + `, {match: ` + site + `, assetRate: 0}`, all: time.Second},
		"under a Crawl-delay": {
			rules: every + `, {match: ` + site + `, robots: obey}`, robots: delayRules, all: 2 * time.Second,
		},
		"below a higher rate": {
			rules: every + `, {match: ` + site + `, rate: 2}`, pages: 500 * time.Millisecond, assets: 100 * time.Millisecond,
		},
		"lowered alone": {
			rules: every + `, {match: ` + apiHost + `, assetRate: 5}`, pages: time.Second, assets: 200 * time.Millisecond,
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateRobots(t, func(t *testing.T, l *robotsLab) {
				l.useSites("[" + row.rules + "]")
				l.serveRules(row.robots)
				l.start(l.exits("a")...)
				l.browse(apiHost)
				if row.all > 0 {
					require.Equal(t, row.all, slices.Min(l.gapsBetween("")[1:]))
					return
				}
				require.Equal(t, slices.Repeat([]time.Duration{row.pages}, 2), l.gapsBetween("/page"))
				require.Equal(t, slices.Repeat([]time.Duration{row.assets}, 11), l.gapsBetween("/asset"))
			})
		})
	}
}

func TestAssetRate_IsSharedByTheHostsOfASite(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", rate: 1, assetRate: 10}, {match: ` + apiHost + `, assetRate: 5}]`)
		l.start(l.exits("a")...)
		var browsers sync.WaitGroup
		browsers.Go(func() { l.browse(apiHost) })
		browsers.Go(func() { l.browse(wwwHost) })
		browsers.Wait()
		require.Equal(t, 100*time.Millisecond, slices.Min(l.gapsBetween("/asset")))
	})
}

func TestAssetRate_YieldsToRobotsAndToAPause(t *testing.T) {
	t.Parallel()
	simulateRobots(t, func(t *testing.T, l *robotsLab) {
		l.useSites(`[{match: "*", robots: obey, rate: 10, assetRate: 100, pauseStatus: [403]}]`)
		l.refuse(func(v visit) bool { return strings.HasSuffix(v.url, "/busy") })
		l.start(l.exits("a")...)
		l.getAs("image", site, "/private/logo").assertRefused(t, http.StatusForbidden, "disallows")
		require.Equal(t, http.StatusForbidden, l.getAs("image", site, "/busy").status)
		pausedAt := time.Now()
		l.browse(site)
		require.GreaterOrEqual(t, l.visitsTo("/asset")[0].at.Sub(pausedAt), time.Second)
		require.Greater(t, slices.Min(l.gapsBetween("/asset")), 20*time.Millisecond, "the slowdown")
	})
}

func TestAssetRate_IsKeptTogetherWithAPeer(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		log := new(siteLog)
		gateways := []*lab{l, l.startWithPeer()}
		for _, g := range gateways {
			g.editSites(`[{match: "*", rate: 1/min, assetRate: 2}]`)
			g.setFleet(g.upstream("logging", log.serve(0)))
		}
		advance(2 * time.Minute) // a gateway that has just met a peer waits for one spacing
		require.Equal(t, http.StatusOK, l.getAs("document", wwwHost, "/").status)
		var browsers sync.WaitGroup
		for _, g := range slices.Repeat(gateways, 3) {
			browsers.Go(func() { assert.Equal(t, http.StatusOK, g.getAs("image", apiHost, "/").status) })
		}
		browsers.Wait()
		require.Len(t, log.of(apiHost), 6)
		requireRate(t, log.of(apiHost), 2, "the assets")
	})
}
