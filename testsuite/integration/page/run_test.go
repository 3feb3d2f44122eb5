//go:build tools

package page

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
)

// fakeRuns stands in for the reports that a gateway has from "egressfleet run".
type fakeRuns struct{ latest atomic.Pointer[[]v1.Run] }

func (r *fakeRuns) report(runs ...v1.Run) { r.latest.Store(&runs) }

func (r *fakeRuns) attach(o *server.Options) {
	o.Runs = func() []v1.Run { return *r.latest.Load() }
}

func newFakeRuns(runs ...v1.Run) *fakeRuns {
	r := new(fakeRuns)
	r.report(runs...)
	return r
}

func losingRun() v1.Run {
	return v1.Run{
		Program: "xargs", StartedAt: time.Now().Add(-3 * time.Minute), ServedPages: 1214, MissingPages: 6,
		Shortfall: "6 pages are missing",
	}
}

func TestRun_ShowsItsPagesAndWithholdsAllIsWell(t *testing.T) {
	for name, o := range map[string]browser.Options{
		"light": {Width: 1280, Height: 720}, "dark": {Dark: true}, "narrow": {Width: 390, Height: 844},
	} {
		runs := newFakeRuns()
		w := open(t, o)
		visit(t, w, serve(t, newHealthyFleet(), nil, withoutTraffic, runs.attach)+"/")
		shows := func(picture, verdict, figures string) {
			t.Helper()
			refresh(t, w)
			waitText(t, w, "#runs", figures)
			waitText(t, w, "#verdict", verdict)
			require.NotContains(t, pageText(t, w), "has ended")
			require.Empty(t, eval[[]string](t, w, lowContrastScript), name)
			require.LessOrEqual(t, eval[float64](t, w, "document.documentElement.scrollWidth - innerWidth"), 0.0, name)
			require.NoError(t, w.Screenshot(screenshotDir, "run-"+picture+"-"+name, false))
		}

		runs.report(v1.Run{Program: "xargs", StartedAt: time.Now(), Shortfall: "no site has served a page"})
		shows("begun", "waiting for its first page", "0 served")
		require.NotContains(t, pageText(t, w), "All is well")

		run := losingRun()
		runs.report(run, v1.Run{Program: longName("program"), StartedAt: time.Now(), ServedPages: 3})
		shows("missing", "A crawl is not whole so far", "6 missing")
		require.NotContains(t, pageText(t, w), "All is well")

		run.ServedPages += run.MissingPages
		run.MissingPages = 0
		run.Shortfall = ""
		runs.report(run)
		shows("whole", "All is well.", "1,220 served")
		require.Empty(t, w.ConsoleErrors())
	}
}

func TestRun_EveryLiveViewSaysWhatItKnowsOfTheEnd(t *testing.T) {
	runs := newFakeRuns()
	front := newFront(t, serve(t, newFakeFleet(time.Now(), 15).withPools(), nil, runs.attach))
	w := open(t, browser.Options{Width: 1280, Height: 720})
	failWith := func(fault http.HandlerFunc, banner string) {
		t.Helper()
		front.fail(fault)
		refresh(t, w)
		waitText(t, w, "#stale", banner)
		require.Empty(t, eval[[]string](t, w, lowContrastScript))
		front.repair()
	}
	for _, path := range []string{"/", proxyPath, poolPath, "/sites", "/requests"} {
		runs.report(losingRun())
		visit(t, w, front.URL+path)
		failWith(foreignPage(http.StatusBadGateway), "Out of date. The answer (HTTP 502)")
		failWith(disconnect, "The run has probably ended.")

		runs.report()
		refresh(t, w)
		require.NoError(t, w.WaitFor(noBanner), path)
		failWith(disconnect, "The run has ended.")
	}
}

func TestRun_OverviewTellsOfItsEnd(t *testing.T) {
	runs := newFakeRuns(losingRun())
	front := newFront(t, serve(t, newHealthyFleet(), nil, withoutTraffic, runs.attach))
	w := open(t, browser.Options{Width: 1280, Height: 720})
	visit(t, w, front.URL+"/")

	runs.report() // and the fleet goes on, as under "egressfleet up"
	refresh(t, w)
	waitText(t, w, "main", "The run has ended.")
	require.NoError(t, w.Screenshot(screenshotDir, "run-ended", false))

	runs.report(losingRun())
	refresh(t, w)
	waitText(t, w, "#runs", "would exit with 123")
	require.NotContains(t, pageText(t, w), "has ended")

	front.Close()
	refresh(t, w)
	waitText(t, w, "#stale", `"egressfleet status"`)
	require.NotContains(t, pageText(t, w), "would exit", "the figures are not final")
	require.NoError(t, w.Screenshot(screenshotDir, "run-ended-with-fleet", false))
}
