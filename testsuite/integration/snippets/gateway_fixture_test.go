//go:build tools && linux

package snippets

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// gatewayFixture is the site, a Squid and a tinyproxy that require a password, and the guide's token.
type gatewayFixture struct {
	*fixture
	squid, tinyproxy string // lines for the upstreams file
}

func newGatewayFixture(t *testing.T) *gatewayFixture {
	t.Helper()
	g := &gatewayFixture{fixture: newSiteFixture(t)}
	login := fmt.Sprintf("http://%s:%s@", upstreamUser, upstreamPassword)
	g.squid = login + g.startSquid()
	g.tinyproxy = login + g.startTinyproxy(fmt.Sprintf("BasicAuth %s %s", upstreamUser, upstreamPassword))
	g.token = g.createToken()
	return g
}

// createToken adds a token to tokens.yaml with the guide's command, and returns it.
func (f *fixture) createToken() string {
	f.T.Helper()
	f.env.Write("tokens.yaml", "tokens:\n") // a fleet folder has this file
	return f.env.Shell("exec 2>/dev/null\n" + f.snippet(gatewayGuide, "token") + `printf %s "$TOKEN"`)
}

// run runs a subtest against a new gateway, which has no bans, pins or ejections.
func (g *gatewayFixture) run(t *testing.T, name string, upstreams, flags []string, check func(f *fixture)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		args := append([]string{
			"--role", "gateway", "--api-tokens-file", "tokens.yaml", "--gateway-access-log",
			"--gateway-sites", fleettest.NoLimits,
			"--gateway-upstreams-file", g.env.Write("upstreams.txt", strings.Join(upstreams, "\n")+"\n"),
		}, flags...)
		worker := fleettest.Start(t, g.env.Command("egressfleet-worker", args...))
		worker.WaitUntil(fleettest.NewAPI(t, "http://127.0.0.1:9464").Ready)
		f := g.forSubtest(t)
		f.setProxy(f.snippet(gatewayGuide, "url"))
		check(f)
		assert.NotContains(t, worker.Log.String(), g.token)
		assert.NotContains(t, worker.Log.String(), upstreamPassword)
	})
}

// route is the pair of URL schemes with which a client reaches the site.
type route struct{ proxy, site string }

func (r route) String() string { return r.site + " over " + r.proxy }

var gatewayURL = regexp.MustCompile(`http(://\S*127\.0\.0\.1:8888)`)

// via returns a snippet of the gateway guide with the route's schemes, and sets $PROXY to match.
func (f *fixture) via(r route, name string) string {
	f.T.Helper()
	f.setProxy(f.replace(f.snippet(gatewayGuide, "url"), "http://", r.proxy+"://"))
	text := f.gatewayClient(name)
	assert.True(f.T, gatewayURL.MatchString(text) || strings.Contains(text, "PROXY"), "%s names no proxy", name)
	text = gatewayURL.ReplaceAllString(text, r.proxy+"$1")
	return f.replace(text, "https://"+siteName, r.site+"://"+siteName)
}

// routes returns HTTP and HTTPS over each of the proxy schemes.
func routes(proxySchemes ...string) (all []route) {
	for _, scheme := range proxySchemes {
		all = append(all, route{scheme, "http"}, route{scheme, "https"})
	}
	return all
}
