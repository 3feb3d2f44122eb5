//go:build tools

package page

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
)

const (
	proxyPath = "/proxies/crawl/exit-002"
	poolPath  = "/pools/crawl/shop"
	noBanner  = "document.querySelector('#stale').offsetHeight === 0"
)

// refresh saves the wait for the page's timer.
func refresh(t *testing.T, w *browser.Window) {
	t.Helper()
	eval[bool](t, w, "htmx.trigger('#live', 'every')")
}

// advanceClock moves the page's clock without running its timers, as sleep does, and stops it there.
func advanceClock(t *testing.T, w *browser.Window, d time.Duration) {
	t.Helper()
	eval[bool](t, w, fmt.Sprintf("{ const now = Date.now() + %d; Date.now = () => now; "+
		"document.dispatchEvent(new Event('visibilitychange')) }", d.Milliseconds()))
}

func TestStale_EveryLiveViewReportsFailuresAndRecovers(t *testing.T) {
	front := newFront(t, serve(t, newFakeFleet(time.Now(), 15).withPools(), nil))
	w := open(t, browser.Options{})
	for _, path := range []string{"/", proxyPath, poolPath, "/sites", "/sites?site=shop.example", "/requests"} {
		visit(t, w, front.URL+path)
		require.True(t, eval[bool](t, w, noBanner), path)
		title := eval[string](t, w, "document.title")
		for reason, fault := range map[string]http.HandlerFunc{
			"The server does not answer": disconnect,
			"The answer (HTTP 502)":      foreignPage(http.StatusBadGateway),
			"The answer (HTTP 404)":      foreignPage(http.StatusNotFound),
			"The answer (HTTP 200)":      foreignPage(http.StatusOK),
		} {
			front.fail(fault)
			refresh(t, w)
			waitText(t, w, "#stale [role=alert]", "Out of date. "+reason)
			require.Equal(t, "Out of date · "+title, eval[string](t, w, "document.title"))
		}
		advanceClock(t, w, time.Hour)
		waitText(t, w, "#stale", "Last updated 1 h ago")

		front.repair()
		refresh(t, w)
		require.NoError(t, w.WaitFor(noBanner), path)
		require.Equal(t, title, eval[string](t, w, "document.title"))
	}
}

func TestStale_BannerIsReadableAndStaysInSight(t *testing.T) {
	address := serve(t, newFakeFleet(time.Now(), 15).withPools(), nil)
	for name, o := range map[string]browser.Options{
		"light": {}, "dark": {Dark: true}, "narrow": {Width: 390, Height: 844},
	} {
		front := newFront(t, address)
		w := open(t, o)
		visit(t, w, front.URL+"/?live=off")
		require.Empty(t, eval[[]string](t, w, lowContrastScript), name)
		require.NoError(t, w.Screenshot(screenshotDir, "stale-paused-"+name, false))

		visit(t, w, front.URL+"/")
		front.Close()
		refresh(t, w)
		waitText(t, w, "#stale", "The server does not answer")
		require.Empty(t, eval[[]string](t, w, lowContrastScript), name)
		require.Zero(t, eval[float64](t, w, "document.querySelector('#table-title').scrollIntoView(); "+
			"document.querySelector('#stale').getBoundingClientRect().top"))
		require.NoError(t, w.Screenshot(screenshotDir, "stale-"+name, false))
	}
}

func TestStale_HangingRefreshIsReportedAndAbandoned(t *testing.T) {
	front := newFront(t, serve(t, newFakeFleet(time.Now(), 2), nil))
	w := open(t, browser.Options{})
	visit(t, w, front.URL+"/")
	var isHanging atomic.Bool
	front.fail(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			isHanging.Store(true)
			<-r.Context().Done()
		}
	})
	require.Eventually(t, isHanging.Load, timeout, pollInterval)
	advanceClock(t, w, time.Minute)
	advanceClock(t, w, time.Hour)
	require.Regexp(t, "Out of date.*1 h ago", eval[string](t, w, "document.querySelector('#stale').innerText"))

	front.repair() // the request in flight still hangs
	require.NoError(t, w.WaitFor(noBanner))
}

func TestStale_HealthyPageCatchesUpAfterSleepWithoutABanner(t *testing.T) {
	w := open(t, browser.Options{})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 2), nil)+"/")
	eval[bool](t, w, "window.warned = false; new MutationObserver(() => warned = true)"+
		".observe(document.documentElement, {attributeFilter: ['data-stale']}); true")
	for range 2 {
		eval[bool](t, w, "document.addEventListener('htmx:after:swap', "+
			"e => window.caughtUp = e.detail.ctx.requestedAt); true")
		advanceClock(t, w, 8*time.Hour)
		require.NoError(t, w.WaitFor("window.caughtUp === Date.now()"))
	}
	require.False(t, eval[bool](t, w, "warned"))
	require.Empty(t, w.ConsoleErrors())
}

func TestStale_TemporalIsDownBehindTheAPI(t *testing.T) {
	f := newFakeFleet(time.Now(), 15).withPools()
	address := serve(t, f, nil)
	w := open(t, browser.Options{})
	visit(t, w, address+proxyPath)
	f.isDown.Store(true)
	waitText(t, w, "#stale", "Temporal cannot be reached")

	visit(t, w, address+"/sites")
	require.True(t, eval[bool](t, w, noBanner), "the traffic does not come from Temporal")
	for _, path := range []string{poolPath, "/"} {
		visit(t, w, address+path)
		waitText(t, w, "#stale", "cannot read the list of proxies")
	}
	require.NoError(t, w.Screenshot(screenshotDir, "stale-temporal", false))

	f.isDown.Store(false)
	require.NoError(t, w.WaitFor(noBanner))
}

func TestStale_DeletedObjectIsGoneUntilCreatedAgain(t *testing.T) {
	f := newFakeFleet(time.Now(), 15).withPools()
	address := serve(t, f, nil)
	w := open(t, browser.Options{})
	setNamespace := func(m *v1.Metadata, namespace string) {
		f.mu.Lock()
		m.Namespace = namespace
		f.mu.Unlock()
		refresh(t, w)
	}
	for path, m := range map[string]*v1.Metadata{proxyPath: &f.proxies[1].Metadata, poolPath: &f.pools[0].Metadata} {
		visit(t, w, address+path+"?done=delete")
		setNamespace(m, "elsewhere")
		waitText(t, w, "#stale", "no longer exists")
		require.NotRegexp(t, "Running|Ready|Actions", eval[string](t, w, "document.body.innerText"))
		require.NoError(t, w.Screenshot(screenshotDir, "stale-gone-"+m.Name, false))

		setNamespace(m, "crawl")
		require.NoError(t, w.WaitFor(noBanner))
		require.NotContains(t, eval[string](t, w, "document.body.innerText"), "Deleting")
	}
}

func TestStale_PausedPageGivesItsAge(t *testing.T) {
	address := serve(t, newFakeFleet(time.Now(), 2), nil)
	w := open(t, browser.Options{})
	for _, path := range []string{"/", "/sites", "/requests"} {
		visit(t, w, address+path+"?live=off")
		advanceClock(t, w, 3*time.Hour)
		waitText(t, w, "#stale", "Updates are paused. Last updated 3 h ago.")
		press(t, w, "#stale a", kb.Enter)
		require.NoError(t, w.WaitFor(noBanner))
	}

	visit(t, w, address+"/?live=off")
	press(t, w, "#q", "002")
	require.NoError(t, w.WaitFor("document.querySelector('#resume').search === '?q=002'"), "resuming keeps the filter")
	require.Empty(t, w.ConsoleErrors())
}

func TestStale_ExpiredLoginLeadsToTheFormAndBack(t *testing.T) {
	address := serve(t, newFakeFleet(time.Now(), 2), tokens(t, map[string]string{"viewer": "read"}))
	w := open(t, browser.Options{})
	visit(t, w, address+proxyPath)
	press(t, w, "#token", "secret-of-viewer"+kb.Enter)
	waitText(t, w, "h1", "exit-002")

	eval[bool](t, w, "fetch('/logout', {method: 'POST'}); true") // drops the cookie, as its expiry does
	waitText(t, w, "h1", "Log in")
	press(t, w, "#token", "secret-of-viewer"+kb.Enter)
	waitText(t, w, "h1", "exit-002")
}

func TestFilter_ErrorAppearsAtTheFormWithoutABanner(t *testing.T) {
	w := open(t, browser.Options{})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 2), nil)+"/")
	advanceClock(t, w, 0)
	unfold(t, w)
	press(t, w, "#labels", "("+kb.Enter)
	waitText(t, w, "#filter-error", "The filter was not applied. Labels")
	require.True(t, eval[bool](t, w, noBanner))
	require.Equal(t, "labels", eval[string](t, w, "document.querySelector('[aria-invalid]').id"))
	require.NoError(t, w.Screenshot(screenshotDir, "filter-error", true))

	require.NoError(t, w.Press(kb.Backspace+"team=pricing"+kb.Enter))
	waitText(t, w, "#count", "1 of 2 proxies")
	require.NoError(t, w.WaitFor("document.querySelector('#filter-error').innerText === ''"))
	require.Zero(t, eval[int](t, w, "document.querySelectorAll('[aria-invalid]').length"))
}

func TestProxyPage_ActionsFollowTheStateAndKeepTypedText(t *testing.T) {
	f := newFakeFleet(time.Now(), 2)
	w := open(t, browser.Options{})
	visit(t, w, serve(t, f, nil)+proxyPath)
	press(t, w, "#hold-reason", "billing")
	eval[string](t, w, "document.querySelector('h1').innerText = 'outdated'")
	refresh(t, w)
	waitText(t, w, "h1", "exit-002")
	require.Equal(t, "billing", eval[string](t, w, "document.activeElement.value"))

	_, err := f.Hold(t.Context(), "crawl", "exit-002", v1.Hold{}, fleet.Request{})
	require.NoError(t, err)
	refresh(t, w)
	waitText(t, w, "#actions", "Resume")
}
