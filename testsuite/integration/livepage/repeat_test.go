//go:build tools

package livepage

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// slowFront passes every request on, but withholds the answer to every other POST until the browser gives it up. That
// is what a double click does to its first request. The channel reports each withheld answer.
func slowFront(t *testing.T, api string) (address string, withheld <-chan struct{}) {
	t.Helper()
	target, err := url.Parse(api)
	require.NoError(t, err)
	forward := httputil.NewSingleHostReverseProxy(target)
	answered := make(chan struct{}, 1)
	var posts atomic.Int32
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || posts.Add(1)%2 == 0 {
			forward.ServeHTTP(w, r)
			return
		}
		forward.ServeHTTP(httptest.NewRecorder(), r)
		answered <- struct{}{}
		<-r.Context().Done()
	}))
	t.Cleanup(front.Close)
	return front.URL, answered
}

func TestPage_DoubleClickActsOnceWithoutScripts(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.StartWorker()
	front, withheld := slowFront(t, f.URL)
	b := openBrowser(t, browser.Options{NoScripts: true})
	press := func(selector, keys string) {
		require.NoError(t, b.TabTo(selector))
		require.NoError(t, b.Press(keys))
	}
	textOf := func(selector string) string {
		text, err := browser.Eval[string](b, fmt.Sprintf("document.querySelector(%q)?.innerText ?? ''", selector))
		require.NoError(t, err)
		return text
	}
	reloadUntil := func(address, selector, want string) {
		fleettest.Eventually(t, func() bool {
			return b.Navigate(address) == nil && strings.Contains(textOf(selector), want)
		}, want)
	}
	doubleClick := func(selector, done string) {
		button, err := b.Locate(selector)
		require.NoError(t, err)
		require.NoError(t, b.ClickAt(button, 1))
		select {
		case <-withheld:
		case <-t.Context().Done():
			t.FailNow()
		}
		require.NoError(t, b.ClickAt(button, 2))
		require.NoError(t, b.WaitFor("location.search === '?done="+done+"' || document.querySelector('main [role=alert]')"))
	}
	const submit = "main .row button"
	fillIn := func(address string) {
		require.NoError(t, b.Navigate(address+"/pools/new"))
		press("#name", "shop")
		press("#replicas", "1")
		press("#port", strconv.Itoa(fleettest.Port(t)))
		press("#withoutSecrets", " ")
	}

	fillIn(f.URL)
	press("#authRef", "proxy/logn"+kb.Enter)
	require.NoError(t, b.WaitFor("document.querySelector('#authRef-note.invalid')?.innerText.includes('cannot be used')"))

	pool := front + "/pools/default/shop"
	fillIn(front)
	doubleClick(submit, "create")
	require.Equal(t, "Pool shop", textOf("h1"))
	reloadUntil(pool, "#ready", "1 of 1")
	reloadUntil(pool, "#count", "1 proxy")

	// The old instance drains for a minute, so the actions that follow are still under way when their pages load.
	proxy := front + "/proxies/" + textOf("#proxies tbody th")
	require.NoError(t, b.Navigate(proxy))
	for _, c := range []struct{ action, notice string }{{"hold", "Held"}, {"resume", "Resumed"}, {"retry", "Retry"}} {
		doubleClick("form[action$='/"+c.action+"'] button", c.action)
		require.Contains(t, textOf("#action-notice"), c.notice)
	}

	for _, c := range []struct{ page, action, notice string }{
		{proxy, "replace", "Replacing"}, {pool, "rotate", "Rotating"},
	} {
		require.NoError(t, b.Navigate(c.page+"/"+c.action))
		press("#reason", "banned")
		doubleClick(submit, c.action)
		require.Contains(t, textOf("#action-notice"), c.notice)
		require.Equal(t, 1, strings.Count(textOf("#timeline"), "banned"), textOf("#timeline"))
	}

	press("#replicas", "2")
	doubleClick("form[action$='/scale'] button", "scale")
	require.Contains(t, textOf("#ready"), "of 2")

	require.NoError(t, b.Navigate(pool+"/delete"))
	doubleClick(submit, "delete")
	require.Regexp(t, "Deleting: the Pool|nothing left to delete", textOf("main"))
}
