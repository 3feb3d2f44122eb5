//go:build tools && linux

package snippets

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestSnippets_NeverGoDirectWhenDiscoveryFails(t *testing.T) {
	t.Parallel()
	for name, setUp := range map[string]func(f *fixture){
		"down":        func(*fixture) {},
		"no Temporal": func(f *fixture) { f.startAPI(http.StatusServiceUnavailable) },
		"token required": func(f *fixture) {
			f.createToken()
			f.startAPI(http.StatusUnauthorized, "--api-tokens-file", "tokens.yaml")
		},
		"login page": func(f *fixture) {
			f.serve(apiAddress, func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprintln(w, "<h1>Log in</h1>") })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newSiteFixture(t)
			setUp(f)
			checkNoClientGoesDirect(t, f)
		})
	}
}

// startAPI starts an API without Temporal and checks the status that discovery returns.
func (f *fixture) startAPI(wantStatus int, flags ...string) {
	f.T.Helper()
	cmd := f.env.Command("egressfleet-worker", append([]string{"--role", "api", "--installation", "test"}, flags...)...)
	fleettest.Start(f.T, cmd).WaitUntil(func() bool { return fleettest.Listening(apiAddress) })
	f.Expect(wantStatus, http.MethodGet, "/v1/discovery", nil)
}

// checkNoClientGoesDirect runs every documented discovery client while no proxy is on offer.
func checkNoClientGoesDirect(t *testing.T, f *fixture) {
	t.Helper()
	for name, client := range discoveryClients {
		t.Run(name, func(t *testing.T) {
			f := f.forSubtest(t)
			f.requireNoPage(f.snippet(discoveryGuide, name), client.program)
		})
	}
	for name, client := range sharedClients {
		t.Run(name+" after pick", func(t *testing.T) {
			f := f.forSubtest(t)
			f.setProxy(f.snippet(discoveryGuide, "pick"))
			f.requireNoPage(f.gatewayClient(name), client.program)
		})
	}
}

// requireNoPage runs a snippet that must fail without reaching the site, and returns its output.
func (f *fixture) requireNoPage(text string, p program) string {
	f.T.Helper()
	if p.file == shell.file {
		p.command = pastedShell.command
	}
	f.site.visitors()
	cmd, out := f.start(text, p)
	err := cmd.Wait()
	require.Empty(f.T, f.site.visitors(), "the client reached the site")
	require.NotRegexp(f.T, greeting, out.String())
	if !p.exitsZero {
		require.Error(f.T, err, "the client must fail without a proxy")
	}
	return fmt.Sprint(out, cmd.Stderr)
}

func TestScrapyMiddleware_LosesNoPage(t *testing.T) {
	t.Parallel()
	const pages = 30
	for name, c := range map[string]struct {
		deadProxies string
		outage      bool
	}{
		// Scrapy makes three attempts by default.
		"two of three proxies are dead": {deadProxies: "http://127.0.0.1:1\nhttp://127.0.0.1:2\n"},
		"discovery goes down":           {outage: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newSiteFixture(t)
			list := c.deadProxies + "http://" + f.startTinyproxy("")
			var requests atomic.Int32
			f.serve(apiAddress, func(w http.ResponseWriter, _ *http.Request) {
				if requests.Add(1) > 1 && c.outage {
					w.WriteHeader(http.StatusServiceUnavailable)
					return
				}
				_, _ = fmt.Fprintln(w, list)
			})
			text := f.replace(f.snippet(discoveryGuide, "scrapy"), "REFRESH_SECONDS = 5", "REFRESH_SECONDS = 0")
			text = f.replace(text, `example.com/"]`, fmt.Sprintf(`example.com/"] * %d`, pages))
			require.Len(t, f.exits(text, scrapy), pages)
			require.Greater(t, requests.Load(), int32(1), "the list is refreshed")
		})
	}
}
