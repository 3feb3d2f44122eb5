//go:build tools

package limits

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const disallowsPrivate = "User-agent: *\nDisallow: /private/\n"

// requirePolite crawls a new site that has disallowsPrivate. It leaves the site paused for ten minutes.
func requirePolite(t *testing.T, proxy string, site *nginxSite) {
	t.Helper()
	const pages = 5
	for _, url := range testsite.PageURLs(site.plain+"/pages", pages) {
		require.Equal(t, http.StatusOK, fleettest.StatusThrough(t, proxy, url))
	}
	files := site.logged("/robots.txt")
	require.Len(t, files, 1)
	visits := site.logged("/pages/")
	require.Len(t, visits, pages)
	requireSpaced(t, files[0].at, visits, time.Second)

	require.Equal(t, http.StatusForbidden, fleettest.StatusThrough(t, proxy, site.plain+"/private/1"))
	require.Empty(t, site.logged("/private/"))

	require.Equal(t, http.StatusTooManyRequests, fleettest.StatusThrough(t, proxy, site.plain+"/busy"))
	require.Equal(t, http.StatusTooManyRequests, fleettest.StatusThrough(t, proxy, site.plain+"/pages/paused"))
	require.Empty(t, site.logged("/pages/paused"))
}

// requireNoLimits follows requirePolite, and so also requires that the site's pause has ended.
func requireNoLimits(t *testing.T, proxy string, site *nginxSite) {
	t.Helper()
	require.Equal(t, http.StatusOK, fleettest.StatusThrough(t, proxy, site.plain+"/private/1"))
	require.Equal(t, http.StatusTooManyRequests, fleettest.StatusThrough(t, proxy, site.plain+"/busy"))

	// At the built-in rate, these pages would take ten minutes.
	const pages = 600
	out, err := crawler.Curl(t, proxy, fmt.Sprintf("%s/pages/fast[1-%d]", site.plain, pages))
	require.NoError(t, err, out)
	require.Equal(t, pages, strings.Count(out, "HTTP/1.1 200 "))
	visits := site.logged("/pages/fast")
	require.Less(t, visits[len(visits)-1].at.Sub(visits[0].at), pages*time.Second/2)
}

func TestBuiltInRule_HoldsInAGatewayWithoutSettingsUntilOneLineLiftsIt(t *testing.T) {
	t.Parallel()
	site := startNginx(t, disallowsPrivate)
	l := newLimitsLab(t, fleettest.NewLocalWithoutTemporal(t))
	l.configure("")
	g := l.prepare().Start()
	proxy := proxyOf(g, "http", "any")
	requirePolite(t, proxy, site)

	l.configure("sites: [%s]", fleettest.NoLimitsRule)
	g.WaitUntil(func() bool { return strings.Contains(g.Log.String(), "applied the edited settings: gateway.sites") })
	requireNoLimits(t, proxy, site)
}

func TestBuiltInRule_HoldsInABareFolderUntilOneLineLiftsIt(t *testing.T) {
	t.Parallel()
	f := &fleettest.Supervised{Folder: fleettest.NewFolderOf(t, fleettest.Programs(), "--provider", "local")}
	f.Start()
	proxy := f.PoolURL(f.Read("token"))
	paceLine := func(site *nginxSite) string {
		return `Pace:? +requests to ` + site.ip + ` have waited under the built-in rate(?s:.*)` +
			`\{match:\s+"?` + site.ip + `"?,\s+rate:\s+5/s\}`
	}
	status := func() string {
		out, _ := f.TryRun("egressfleet", "status") // it fails while a site is paused
		require.Contains(t, out, "Proxy URL")
		return out
	}
	runCurl := func(site *nginxSite) string {
		return f.CLI("run", "--", "curl", "--silent", "--fail", site.plain+"/pages/[1-4]")
	}
	require.NotContains(t, status(), "Pace")

	site := startNginx(t, disallowsPrivate)
	requirePolite(t, proxy, site)
	require.NotContains(t, status(), "Pace", "the site has asked for fewer requests")
	willing := startNginx(t, "")
	for _, url := range testsite.PageURLs(willing.plain+"/pages", 3) {
		require.Equal(t, http.StatusOK, fleettest.StatusThrough(t, proxy, url))
	}
	require.Regexp(t, paceLine(willing), status())
	siteOfRun := startNginx(t, "")
	require.Regexp(t, paceLine(siteOfRun), runCurl(siteOfRun))

	f.EditSettings(`{match: "*", banStatus: [403]}`, fleettest.NoLimitsRule, "applied the edited settings: gateway.sites")
	requireNoLimits(t, proxy, site)
	require.NotContains(t, status(), "Pace")
	require.NotContains(t, runCurl(siteOfRun), "Pace")
}
