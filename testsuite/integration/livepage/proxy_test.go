//go:build tools

package livepage

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func openBrowser(t *testing.T, o browser.Options) *browser.Window {
	t.Helper()
	b, closeBrowser, err := browser.Open(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(closeBrowser)
	return b
}

func TestPage_WorksByKeyboardAndWithoutScripts(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.Write("worker.yaml", f.Read("worker.yaml")+"temporal: {ui: \"http://127.0.0.1:8233\"}\n"+
		"gc: {interval: 1s}\ncheck: {interval: 1s}\n")
	f.StartWorker()
	for name, port := range map[string]int{"alpha": fleettest.Port(t), "beta": fleettest.Port(t)} {
		f.Create(name, v1.ProxySpec{Provider: "local", Port: port})
		f.WaitRunning(name)
	}
	fleettest.Eventually(t, func() bool { return len(f.Endpoints()) == 2 })

	b := openBrowser(t, browser.Options{})
	require.NoError(t, b.Navigate(f.URL+"/"))
	require.NoError(t, b.WaitFor("document.querySelector('#count').innerText === '2 proxies'"))
	require.NoError(t, b.TabTo("#checks summary"))
	require.NoError(t, b.Press(kb.Enter))
	for _, title := range []string{"checks-title", "gc-title"} { // the page refreshes itself
		require.NoError(t, b.WaitFor(fmt.Sprintf("document.querySelector('section[aria-labelledby=%s] tbody')?.innerText"+
			".includes('local')", title)), title)
	}
	require.NoError(t, b.Navigate(f.URL+"/"))
	require.NoError(t, b.TabTo("#q"))
	require.NoError(t, b.WaitFor("getComputedStyle(document.activeElement).outlineStyle === 'solid'"), "visible focus")
	require.NoError(t, b.Press("alp"))
	require.NoError(t, b.WaitFor("document.querySelector('#count').innerText === '1 of 2 proxies'"))
	require.NoError(t, b.TabTo("a[href='/proxies/default/alpha']"))
	require.NoError(t, b.Press(kb.Enter))
	require.NoError(t, b.WaitFor("document.querySelector('#timeline')?.innerText.includes('Created')"))
	const workflow = "http://127.0.0.1:8233/namespaces/default/workflows/proxy%2Fdefault%2Falpha"
	require.NoError(t, b.WaitFor(fmt.Sprintf("document.querySelector(\"a[href='%s']\") !== null", workflow)))
	require.NoError(t, b.Screenshot(fleettest.RepoPath(t, "bin/pictures"), "real-proxy", true))

	require.NoError(t, b.TabTo("#hold-reason"))
	require.NoError(t, b.Press("billing"))
	require.NoError(t, b.TabTo("form[action$='/hold'] button"))
	require.NoError(t, b.Press(kb.Enter))
	require.NoError(t, b.WaitFor("document.querySelector('.notice[role=status]')?.innerText.startsWith('Held')"))
	require.NoError(t, b.WaitFor("document.activeElement.matches('.notice')"), "screen readers announce the notice")
	require.True(t, f.Get("alpha").Status.Held)
	fleettest.Eventually(t, func() bool { return len(f.Endpoints()) == 1 })
	require.NoError(t, b.TabTo("form[action$='/resume'] button"))
	require.NoError(t, b.Press(kb.Enter))
	require.NoError(t, b.WaitFor("document.querySelector('.notice[role=status]')?.innerText.startsWith('Resumed')"))
	require.False(t, f.Get("alpha").Status.Held)
	require.NoError(t, b.WaitFor("document.querySelector('#timeline')?.innerText.includes('billing')"))
	require.Empty(t, b.ConsoleErrors())

	plain := openBrowser(t, browser.Options{NoScripts: true})
	require.NoError(t, plain.Navigate(f.URL+"/?q=beta&phase="))
	require.NoError(t, plain.WaitFor("location.search === '?q=beta'"))
	require.NoError(t, plain.WaitFor("document.querySelector('#count').innerText === '1 of 2 proxies'"))
	require.NoError(t, plain.WaitFor("document.querySelector('noscript').innerText.includes('reload it')"))
	require.NoError(t, plain.TabTo("a[href='/proxies/default/beta']"))
	require.NoError(t, plain.Press(kb.Enter))
	require.NoError(t, plain.WaitFor("document.querySelector('#timeline')?.innerText.includes('Created')"))
	require.NoError(t, plain.TabTo("form[action$='/hold'] button"))
	require.NoError(t, plain.Press(kb.Enter))
	require.NoError(t, plain.WaitFor("document.querySelector('.notice[role=status]')?.innerText.startsWith('Held')"))
	require.NoError(t, plain.Screenshot(fleettest.RepoPath(t, "bin/pictures"), "without-scripts", true))
}
