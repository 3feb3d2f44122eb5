//go:build tools

package livepage

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestPage_ManagesPoolUnderDev(t *testing.T) {
	t.Parallel()
	f := fleettest.NewDev(t)
	_, site := fleettest.CurlExample(t, f.StartDev())
	var b *browser.Window
	visit := func(path string) { // a browser lasts one minute
		b = openBrowser(t, browser.Options{})
		require.NoError(t, b.Navigate(f.URL+path))
	}
	press := func(selector, keys string) {
		require.NoError(t, b.TabTo(selector))
		require.NoError(t, b.Press(keys))
	}
	waitText := func(selector, want string) {
		require.NoError(t, b.WaitFor(fmt.Sprintf("document.querySelector(%q)?.innerText.includes(%q)", selector, want)))
	}
	screenshot := func(name string) { require.NoError(t, b.Screenshot(fleettest.RepoPath(t, "bin/pictures"), name, true)) }

	visit("/pools/new")
	press("#name", "shop")
	press("#replicas", "1")
	press("#port", strconv.Itoa(fleettest.Port(t)))
	press("#withoutSecrets", " "+kb.Enter) // the sample Pool has no login to copy
	waitText("#ready", "1 of 1")
	press("#replicas", "3"+kb.Enter)
	waitText("#ready", "3 of 3")
	require.NoError(t, b.WaitFor("document.querySelector(\"a[href$='/workflows/pool%2Fdefault%2Fshop']\") !== null"))
	proxy, err := browser.Eval[string](b, "document.querySelector('.url button').dataset.copy")
	require.NoError(t, err)
	require.Empty(t, b.ConsoleErrors())

	visit("/pools/default/sample/rotate")
	press("#reason", "new exits"+kb.Enter)
	waitText("#timeline", "new exits")
	screenshot("real-pool")
	waitText("#rollout", "complete")
	require.Empty(t, b.ConsoleErrors())

	visit("/")
	waitText("[id='pool-default.shop']", "3 of 3")
	require.Contains(t, fleettest.Fetch(t, proxy, site, nil), "ok")
	require.NoError(t, b.WaitFor("[...document.querySelectorAll('.chart path:not(.bad)')]"+
		".filter(l => l.getBBox().height > 0).length === 2"), "a refresh draws the request and its received bytes")
	screenshot("real-fleet")

	visit("/pools/default/sample/delete")
	press("button.danger", kb.Enter)
	waitText("#stale", "This Pool no longer exists")
	press("#stale a", kb.Enter)
	waitText("#pools", "shop")
	require.NoError(t, b.WaitFor("document.querySelector(\"[id='pool-default.sample']\") === null"))
}
