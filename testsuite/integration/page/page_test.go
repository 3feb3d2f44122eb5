//go:build tools

package page

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
)

// screenshotDir is ignored by git.
const screenshotDir = "../../../bin/pictures"

const timeout, pollInterval = 30 * time.Second, 20 * time.Millisecond

// serve starts an API server, with any changes to its options, and returns its URL once it is ready.
func serve(t *testing.T, f *fakeFleet, keys server.Keys, changes ...func(*server.Options)) string {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	link := func(namespace, name string) string { return "http://127.0.0.1:8233/" + namespace + "/" + name }
	options := server.Options{
		Statistics: fakeStatistics(t), Keys: keys, WorkflowURL: link, PoolWorkflowURL: link,
		GatewayURL: &url.URL{Scheme: "http", Host: "0.0.0.0:8888"},
		Providers: func() (v1.ProviderList, bool) {
			return v1.ProviderList{
				Configuration: v1.ProviderConfiguration{State: v1.ConfigurationLoaded},
				Items: []v1.Provider{
					{Name: "gcp-eu", Type: "gcp", Prices: crawlPrices["gcp-eu"]},
					{Name: "kvm-rack1", Type: "kvm", Prices: crawlPrices["kvm-rack1"]},
					{Name: "pods", Type: "kubernetes"},
				},
			}, true
		},
	}
	for _, change := range changes {
		change(&options)
	}
	s := server.New(f, options)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, listener) }()
	t.Cleanup(func() { stop(); require.NoError(t, <-done) })
	address := "http://" + listener.Addr().String()
	require.Eventually(t, func() bool {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address+"/readyz", nil)
		require.NoError(t, err)
		resp, err := http.DefaultClient.Do(r)
		if err == nil {
			_ = resp.Body.Close()
		}
		return err == nil && resp.StatusCode == http.StatusOK
	}, timeout, pollInterval)
	return address
}

// withoutTraffic replaces the simulated crawl, which has problems, with a gateway that has just started.
func withoutTraffic(o *server.Options) {
	o.Statistics = &recordedGateway{requests: requestlog.New()}
}

func open(t *testing.T, o browser.Options) *browser.Window {
	t.Helper()
	w, closeBrowser, err := browser.Open(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(closeBrowser)
	return w
}

func visit(t *testing.T, w *browser.Window, address string) {
	t.Helper()
	require.NoError(t, w.Navigate(address))
	require.NoError(t, w.WaitFor("document.querySelector('main') !== null"))
}

func eval[T any](t *testing.T, w *browser.Window, expression string) T {
	t.Helper()
	got, err := browser.Eval[T](w, expression)
	require.NoError(t, err, expression)
	return got
}

// pageText returns the text that is visible.
func pageText(t *testing.T, w *browser.Window) string {
	t.Helper()
	return eval[string](t, w, "document.body.innerText")
}

func unfold(t *testing.T, w *browser.Window) {
	t.Helper()
	eval[int](t, w, "[...document.querySelectorAll('details')].map(d => d.open = true).length")
}

//go:embed testdata/low-contrast.js
var lowContrastScript string

func TestPage_LightDarkAndNarrow(t *testing.T) {
	f := newFakeFleet(time.Now(), 47).withPools().withStrandedPool()
	f.proxies[20].Metadata.Pool = "lost"
	address := serve(t, f, nil)
	backgrounds := map[bool]string{false: "rgb(246, 247, 249)", true: "rgb(17, 21, 26)"}
	for name, o := range map[string]browser.Options{
		"light": {}, "dark": {Dark: true}, "narrow": {Width: 420, Height: 900},
	} {
		w := open(t, o)
		for page, path := range map[string]string{
			"fleet": "/", "proxy": "/proxies/crawl/exit-002", "trouble": "/proxies/crawl/exit-006",
			"delete": "/proxies/crawl/exit-002/delete", "nobody": "/proxies/crawl/nobody", "filtered": "/?phase=Blocked",
			"pool": "/pools/crawl/shop", "stalled": "/pools/default/search", "create": "/pools/new",
			"stranded": "/pools/crawl/prices", "sites": "/sites", "site": "/sites?site=shop.example",
			"long-site": "/sites?site=" + longSite, "paused": "/sites?site=" + pausedSite, "requests": "/requests",
		} {
			visit(t, w, address+path)
			unfold(t, w)
			require.Equal(t, backgrounds[o.Dark],
				eval[string](t, w, "getComputedStyle(document.documentElement).backgroundColor"))
			require.Empty(t, eval[[]string](t, w, lowContrastScript), "%s %s", name, page)
			require.LessOrEqual(t, eval[float64](t, w, "document.documentElement.scrollWidth - innerWidth"), 0.0,
				"%s %s is wider than its window", name, page)
			require.NoError(t, w.Screenshot(screenshotDir, page+"-"+name, true))
		}
		var unexpected []string
		for _, message := range w.ConsoleErrors() {
			if !isExpected404(message) {
				unexpected = append(unexpected, message)
			}
		}
		require.Empty(t, unexpected, name)
	}
}

// These screenshots of a fleet with problems are for review. `make pictures` makes those in docs/images.
func TestPage_DocumentationScreenshots(t *testing.T) {
	address := serve(t, newFakeFleet(time.Now(), 15).withPools(), nil)
	overview := open(t, browser.Options{Width: 1440, Height: 1050})
	visit(t, overview, address+"/")
	require.NoError(t, overview.Screenshot(screenshotDir, "page", false))
	w := open(t, browser.Options{Width: 1440, Height: 700})
	visit(t, w, address+"/pools/crawl/shop")
	require.NoError(t, w.Screenshot(screenshotDir, "pool-page", true))
	visit(t, w, address+"/sites?site=shop.example")
	require.NoError(t, w.Screenshot(screenshotDir, "site-page", true))
	visit(t, w, address+"/docs")
	require.NoError(t, w.Screenshot(screenshotDir, "openapi", false))
}

// isExpected404 matches the console message caused by visiting the missing proxy.
func isExpected404(message string) bool {
	return filepath.Base(message) == "nobody)"
}

func TestPage_FiltersWhileTyping(t *testing.T) {
	w := open(t, browser.Options{})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 47), nil)+"/")
	require.Equal(t, "47 proxies", eval[string](t, w, "document.querySelector('#count').innerText"))
	require.NoError(t, w.TabTo("#q"))
	require.NoError(t, w.Press("exit-00"))
	require.NoError(t, w.WaitFor("document.querySelector('#count').innerText === '9 of 47 proxies'"))
	require.NoError(t, w.WaitFor("location.search === '?q=exit-00'"), "the URL reflects the filter")
	require.True(t, eval[bool](t, w, "document.activeElement.id === 'q' && document.activeElement.value === 'exit-00'"))
	require.Equal(t, "polite", eval[string](t, w, "document.querySelector('#count').getAttribute('aria-live')"))
	require.NoError(t, w.TabTo("#phase"))
	require.NoError(t, w.Press("Bl")) // type-ahead selects Blocked
	require.NoError(t, w.WaitFor("document.querySelector('#count').innerText === '0 of 47 proxies'"))
	require.Empty(t, w.ConsoleErrors())
}

func TestPage_RefreshKeepsFocus(t *testing.T) {
	f := newFakeFleet(time.Now(), 20)
	w := open(t, browser.Options{})
	visit(t, w, serve(t, f, nil)+"/")
	require.NoError(t, w.TabTo("a[href='/proxies/crawl/exit-002']"))
	_, err := f.Hold(t.Context(), "crawl", "exit-001", v1.Hold{}, fleet.Request{})
	require.NoError(t, err)
	require.NoError(t, w.WaitFor(`document.querySelector("[id='p-crawl.exit-001']").innerText.includes('held')`))
	require.True(t, eval[bool](t, w, "document.activeElement.matches(\"a[href='/proxies/crawl/exit-002']\")"))
	require.Empty(t, w.ConsoleErrors())
}

func TestPage_PaginatesLargeFleet(t *testing.T) {
	w := open(t, browser.Options{})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 2000), nil)+"/")
	require.Equal(t, 100, eval[int](t, w, "document.querySelectorAll('#proxies tr[id]').length"))
	loadTime := eval[float64](t, w, "performance.getEntriesByType('navigation')[0].loadEventEnd")
	t.Logf("2000 proxies: loaded after %.0f ms", loadTime)
	require.NoError(t, w.TabTo("a[rel=next]"))
	require.NoError(t, w.Press(kb.Enter))
	require.NoError(t, w.WaitFor("location.search.startsWith('?continue=')"))
	require.NoError(t, w.WaitFor("document.querySelectorAll('#proxies tr[id]').length === 100"))
	require.NoError(t, w.Screenshot(screenshotDir, "large", false))
}

func TestLogin_MatchesBothThemes(t *testing.T) {
	address := serve(t, newFakeFleet(time.Now(), 1), tokens(t, map[string]string{"viewer": "read"}))
	for dark, background := range map[bool]string{false: "rgb(246, 247, 249)", true: "rgb(17, 21, 26)"} {
		w := open(t, browser.Options{Dark: dark})
		visit(t, w, address+"/")
		require.Equal(t, background, eval[string](t, w, "getComputedStyle(document.documentElement).backgroundColor"))
		require.Empty(t, eval[[]string](t, w, lowContrastScript))
	}
}

func TestPage_LoginAndScopes(t *testing.T) {
	keys := tokens(t, map[string]string{"viewer": "read", "editor": "write"})
	address := serve(t, newFakeFleet(time.Now(), 12), keys)
	w := open(t, browser.Options{})
	login := func(name string) {
		visit(t, w, address+"/")
		require.NoError(t, w.TabTo("#token"))
		require.NoError(t, w.Press("secret-of-"+name+kb.Enter))
		require.NoError(t, w.WaitFor("document.querySelector('#count') !== null"))
	}
	login("viewer")
	visit(t, w, address+"/proxies/crawl/exit-001")
	require.Contains(t, eval[string](t, w, "document.querySelector('.actions').innerText"), "Your token is read-only")
	visit(t, w, address+"/proxies/crawl/exit-001/delete")
	require.Contains(t, eval[string](t, w, "document.querySelector('main').innerText"), "lacks the write scope")
	require.NoError(t, w.Screenshot(screenshotDir, "forbidden", false))
	require.NoError(t, w.TabTo("form[action='/logout'] button"))
	require.NoError(t, w.Press(kb.Enter))
	require.NoError(t, w.WaitFor("document.querySelector('#token') !== null"))
	login("editor")
	visit(t, w, address+"/proxies/crawl/exit-001")
	require.NoError(t, w.TabTo("a[href$='/delete']"))
	require.NoError(t, w.Press(kb.Enter))
	require.NoError(t, w.WaitFor("document.querySelector('h1').innerText === 'Delete exit-001?'"))
	require.NoError(t, w.TabTo("button.danger"))
	require.NoError(t, w.Press(kb.Enter))
	require.NoError(t, w.WaitFor("document.querySelector('.notice')?.innerText.startsWith('Deleting')"))
}

// Browsers send a host's cookies to all its ports.
func TestPage_TwoFleetsKeepSeparateSessions(t *testing.T) {
	first := serve(t, newFakeFleet(time.Now(), 2), tokens(t, map[string]string{"ann": "read"}))
	second := serve(t, newFakeFleet(time.Now(), 3), tokens(t, map[string]string{"bob": "read"}))
	w := open(t, browser.Options{})
	visit(t, w, first)
	press(t, w, "#token", "secret-of-ann"+kb.Enter)
	waitText(t, w, ".who", "ann")
	visit(t, w, second)
	press(t, w, "#token", "secret-of-bob"+kb.Enter)
	waitText(t, w, ".who", "bob")

	received := make(chan string, 1)
	third := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			received <- r.Header.Get("Cookie")
		}
	}))
	t.Cleanup(third.Close)
	require.NoError(t, w.Navigate(third.URL))
	copied := <-received
	statusWithCopy := func(address string) int {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address+"/v1/proxies", nil)
		require.NoError(t, err)
		r.Header.Set("Cookie", copied)
		resp, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		defer resp.Body.Close()
		return resp.StatusCode
	}
	require.Equal(t, http.StatusOK, statusWithCopy(first))

	visit(t, w, first)
	press(t, w, "form[action='/logout'] button", kb.Enter)
	waitText(t, w, "h1", "Log in")
	require.Equal(t, http.StatusUnauthorized, statusWithCopy(first))
	visit(t, w, second)
	waitText(t, w, ".who", "bob")
}

// Browsers omit a SameSite=Strict cookie when following a cross-site link, so the login page
// reloads itself once.
func TestPage_CrossSiteLinkKeepsSession(t *testing.T) {
	address := serve(t, newFakeFleet(time.Now(), 12), tokens(t, map[string]string{"viewer": "read"}))
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, "<title>other</title><a id=link href='%s/?q=exit-001'>look</a>", address)
	}))
	t.Cleanup(other.Close)
	w := open(t, browser.Options{})
	require.NoError(t, w.Navigate(address+"/?phase=Running"))
	require.NoError(t, w.TabTo("#token"))
	require.NoError(t, w.Press("secret-of-viewer"+kb.Enter))
	require.NoError(t, w.WaitFor("location.search === '?phase=Running' && document.querySelector('#count') !== null"))
	require.NoError(t, w.Navigate(strings.Replace(other.URL, "127.0.0.1", "localhost", 1)))
	require.NoError(t, w.TabTo("#link"))
	require.NoError(t, w.Press(kb.Enter))
	require.NoError(t, w.WaitFor("document.querySelector('#count')?.innerText === '1 of 12 proxies'"))
}

func tokens(t *testing.T, scopes map[string]string) server.Keys {
	t.Helper()
	text := "tokens:\n"
	for name, scope := range scopes {
		sum := sha256.Sum256([]byte("secret-of-" + name))
		text += fmt.Sprintf("- {name: %s, sha256: %s, scopes: [%s]}\n", name, hex.EncodeToString(sum[:]), scope)
	}
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	keys, err := access.Open(path, nil, nil)
	require.NoError(t, err)
	return keys
}
