//go:build tools && linux

package snippets

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// gatewayClients describes the snippets that make two requests on one connection and a third on a new one.
var gatewayClients = map[string]struct {
	program
	routes []route
}{
	"curl":     {program: shell, routes: routes("http", "socks5h")},
	"requests": {program: python, routes: routes("http", "socks5h")},
	"scrapy":   {program: scrapy, routes: routes("http")},
	"go":       {program: golang, routes: routes("http", "socks5h")},
	"node":     {program: node, routes: routes("http")},
}

// goProgram completes the Go snippet, which only sets up a client.
const goProgram = `package main

import ("io"; "log"; "net/http"; "net/url"; "os")

func main() {
%s
	for n := range 3 {
		if n == 2 {
			client.CloseIdleConnections()
		}
		res, err := client.Get("https://example.com/")
		if err != nil {
			log.Fatal(err)
		}
		io.Copy(os.Stdout, res.Body)
		res.Body.Close()
	}
}
`

// gatewayClient returns a client snippet of the gateway guide, ready to run.
func (f *fixture) gatewayClient(name string) string {
	f.T.Helper()
	text := f.snippet(gatewayGuide, name)
	if name == "go" {
		return fmt.Sprintf(goProgram, text)
	}
	return text
}

var browserFlags = []string{"--gateway-sources", "127.0.0.1/32=crawler"}

func TestGateway_AllSnippetsHaveTests(t *testing.T) {
	t.Parallel()
	known := append(slices.Collect(maps.Keys(gatewayClients)),
		"first-request", "token", "url", "chromium", "playwright", "sticky", "report")
	for _, s := range loadSnippets(t, gatewayGuide) {
		require.Contains(t, known, s.Name)
	}
}

func TestGateway_NewTunnelChangesExit(t *testing.T) {
	t.Parallel()
	g := newGatewayFixture(t)
	for name, client := range gatewayClients {
		for _, r := range client.routes {
			g.run(t, name+" "+r.String(), []string{g.squid, g.tinyproxy}, nil, func(f *fixture) {
				exits := f.exits(f.via(r, name), client.program)
				require.Len(f.T, exits, 3)
				if r == (route{"http", "http"}) {
					require.NotEqual(f.T, exits[0], exits[1], "each request gets an exit")
				} else {
					require.Equal(f.T, exits[0], exits[1], "a reused tunnel keeps its exit")
				}
				require.NotEqual(f.T, exits[1], exits[2], "a new tunnel gets the next exit")
			})
		}
	}
}

func TestGateway_ServesChromiumBySource(t *testing.T) {
	t.Parallel()
	g := newGatewayFixture(t)
	for ip, upstream := range map[string]string{squidIP: g.squid, tinyproxyIP: g.tinyproxy} {
		for _, r := range routes("http", "socks5") {
			g.run(t, r.String()+" through "+ip, []string{upstream}, browserFlags, func(f *fixture) {
				require.Equal(f.T, []string{ip}, f.exits(f.via(r, "chromium"), browserShell))
			})
		}
	}
	// Chromium's background connections also take turns, so only a ban makes the next exit certain.
	g.run(t, "restart after a ban", []string{g.squid, g.tinyproxy}, browserFlags, func(f *fixture) {
		text := f.snippet(gatewayGuide, "chromium")
		before := f.exits(text, browserShell)
		require.Len(f.T, before, 1)
		f.banExit(before[0])
		after := f.exits(text, browserShell)
		require.Len(f.T, after, 1)
		require.NotEqual(f.T, before, after)
	})
}

func TestGateway_PlaywrightSendsStickyID(t *testing.T) {
	t.Parallel()
	g := newGatewayFixture(t)
	g.run(t, "before and after a ban", []string{g.squid, g.tinyproxy}, nil, func(f *fixture) {
		f.proxy = f.replace(f.proxy, "crawler", "session-cart7")
		text := f.snippet(gatewayGuide, "playwright")
		before := f.exits(text, node)
		require.Equal(f.T, f.exits(f.snippet(gatewayGuide, "sticky"), shell), before)
		f.output(f.snippet(gatewayGuide, "report"))
		after := f.exits(text, node)
		require.Len(f.T, after, 1)
		require.NotEqual(f.T, before, after)
	})
}

// banExit reports an exit by its Proxy-Status header.
func (f *fixture) banExit(ip string) {
	f.T.Helper()
	out := f.output(f.replace(f.snippet(gatewayGuide, "curl"), "-sS", "-sSi"))
	for _, match := range regexp.MustCompile(`(?s)Proxy-Status: ([^\r]+).*?hello (\S+)`).FindAllStringSubmatch(out, -1) {
		if match[2] == ip {
			f.output(f.replace(f.snippet(gatewayGuide, "report"), `"sticky": "cart7"`, `"proxy": `+strconv.Quote(match[1])))
			return
		}
	}
	require.FailNow(f.T, "no Proxy-Status names the exit", "%s\n%s", ip, out)
}

// output runs a shell script that must succeed.
func (f *fixture) output(script string) string {
	f.T.Helper()
	cmd, out := f.start(script, shell)
	require.NoError(f.T, cmd.Wait(), out)
	return out.String()
}

func TestGateway_StickyIDMovesOnlyAfterBan(t *testing.T) {
	t.Parallel()
	g := newGatewayFixture(t)
	for _, r := range routes("http", "socks5h") {
		g.run(t, r.String(), []string{g.squid, g.tinyproxy}, nil, func(f *fixture) { checkStickyID(f, r) })
	}
}

func checkStickyID(f *fixture, r route) {
	f.T.Helper()
	const requests = 4
	exit := func() string {
		exits := f.exits(strings.Repeat(f.via(r, "sticky"), requests), shell)
		require.Len(f.T, exits, requests)
		require.Equal(f.T, slices.Repeat(exits[:1], requests), exits)
		return exits[0]
	}
	before := exit()
	f.output(f.snippet(gatewayGuide, "report"))
	require.NotEqual(f.T, before, exit())
}

// Squid rejects a wrong password with 407, and tinyproxy with 401.
func TestGateway_HidesUpstreamLoginFailure(t *testing.T) {
	t.Parallel()
	g := newGatewayFixture(t)
	for name, c := range map[string]struct{ bad, good, goodIP string }{
		"squid":     {g.squid, g.tinyproxy, tinyproxyIP},
		"tinyproxy": {g.tinyproxy, g.squid, squidIP},
	} {
		bad := g.replace(c.bad, upstreamPassword, upstreamPassword+"-wrong")
		for _, r := range routes("http", "socks5h") {
			g.run(t, name+" fails over "+r.String(), []string{bad, c.good}, nil, func(f *fixture) {
				require.Equal(f.T, slices.Repeat([]string{c.goodIP}, 3), f.exits(f.via(r, "curl"), shell))
			})
		}
		for _, r := range routes("http") {
			g.run(t, name+" alone "+r.String(), []string{bad}, nil, func(f *fixture) {
				for _, flags := range []string{"-sSfi", "-sSfI", "-sSfi -d body"} {
					out := f.requireNoPage(f.replace(f.via(r, "curl"), "-sS", flags), shell)
					require.Contains(f.T, out, "HTTP/1.1 502 ")
					require.NotRegexp(f.T, `(?i)HTTP/1.. 40[17]|-Authenticate:|`+upstreamPassword, out)
				}
			})
		}
	}
}

func TestGateway_ClientsNeverGoDirect(t *testing.T) {
	t.Parallel()
	g := newGatewayFixture(t)
	check := func(f *fixture, wantError string) {
		f.setProxy(f.snippet(gatewayGuide, "url"))
		for name, client := range gatewayClients {
			require.Regexp(f.T, wantError, f.requireNoPage(f.gatewayClient(name), client.program), name)
		}
		f.requireNoPage(f.snippet(gatewayGuide, "chromium"), browserShell)
		f.requireNoPage(f.snippet(gatewayGuide, "playwright"), browserNode)
	}
	t.Run("gateway down", func(t *testing.T) { check(g.forSubtest(t), "(?i)refused|failed to connect") })
	g.run(t, "wrong token", []string{g.squid}, nil, func(f *fixture) {
		f.token = "wrong"
		check(f, `\b407\b|Proxy Authentication Required`)
	})
	bad := g.replace(g.squid+"\n"+g.tinyproxy, upstreamPassword, "wrong")
	g.run(t, "wrong upstream passwords", []string{bad}, browserFlags, func(f *fixture) {
		check(f, `\b502\b|Bad Gateway`)
	})
}

// proxyWithLogin is a Proxy whose password the gateway knows and its clients do not.
const proxyWithLogin = `metadata: {namespace: shop, name: exit-a}
spec:
  provider: local
  port: 3130
  authRef: {name: exits, key: login}
`

func TestGateway_ServesDevFleet(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.token = "any"
	f.setProxy(f.snippet(gatewayGuide, "url"))
	request := f.snippet(gatewayGuide, "first-request")
	require.ElementsMatch(t, f.egressIPs, f.exits(strings.Repeat(request, sampleCount), shell))
	checkStickyID(f, route{"http", "https"})

	f.env.Run("egressfleet", "apply", "-f", f.env.Write("proxy.yaml", proxyWithLogin))
	var exit v1.Endpoint
	fleettest.Eventually(t, func() bool {
		for _, exit = range f.discovery().Proxies {
			if exit.Namespace == "shop" {
				return true
			}
		}
		return false
	})
	f.egressIPs = []string{exit.IP}
	f.proxy = f.replace(f.proxy, "crawler", "namespace-shop")
	require.Equal(t, f.egressIPs, f.exits(request, shell))
	f.proxy = exit.URL
	require.Contains(t, f.requireNoPage(request, shell), "407")
}
