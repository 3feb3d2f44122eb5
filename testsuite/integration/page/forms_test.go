//go:build tools

package page

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
)

func valueOf(t *testing.T, w *browser.Window, id string) string {
	t.Helper()
	return eval[string](t, w, "document.getElementById('"+id+"').value")
}

func TestForms_ShowMistakesAtTheirInputs(t *testing.T) {
	for name, noScripts := range map[string]bool{"scripts": false, "no scripts": true} {
		t.Run(name, func(t *testing.T) {
			address := serve(t, newFakeFleet(time.Now(), 15).withPools(), tokens(t, map[string]string{"ann": "write"}))
			w := open(t, browser.Options{Width: 1280, Height: 900, NoScripts: noScripts})
			blames := func(page, id, typed string) {
				require.NoError(t, w.WaitFor("document.activeElement.matches('#"+id+"[aria-invalid]')"))
				require.Equal(t, typed, valueOf(t, w, id))
				require.Empty(t, eval[[]string](t, w, lowContrastScript), page)
				require.NoError(t, w.Screenshot(screenshotDir, "mistake-"+page, page == "create"))
			}

			visit(t, w, address+"/pools")
			press(t, w, "#token", "wrong"+kb.Enter)
			blames("login", "token", "")
			press(t, w, "#token", " secret-of-ann "+kb.Enter)
			waitText(t, w, ".who", "ann")
			visit(t, w, address+"/pools")
			waitText(t, w, "h1", "No such page")
			require.NoError(t, w.Screenshot(screenshotDir, "no-such-page", false))

			visit(t, w, address+"/requests")
			press(t, w, "#site", "https://shop.example/cart"+kb.Enter)
			blames("requests", "site", "https://shop.example/cart")

			visit(t, w, address+proxyPath)
			press(t, w, "#hold-reason", "billing")
			press(t, w, "#hold-for", "1 hour"+kb.Enter)
			blames("hold", "for", "1 hour")
			press(t, w, "#reason", kb.Tab+"1h"+kb.Enter)
			waitText(t, w, "#action-notice", "Held")
			waitText(t, w, "main", "billing")

			visit(t, w, address+"/pools/new")
			press(t, w, "#name", "news")
			press(t, w, "#from", "default/search")
			press(t, w, ".source button", kb.Enter)
			require.NoError(t, w.WaitFor("document.querySelector('#namespace').value === 'default'"))
			require.Equal(t, "news", valueOf(t, w, "name"))
			press(t, w, "#port", "http")
			press(t, w, "#provider", "pod"+kb.Enter)
			waitText(t, w, "#provider-note", "use one of gcp-eu, kvm-rack1, pods")
			blames("create", "provider", "pod")
			waitText(t, w, "#port-note", "is not a whole number")
		})
	}
}

func TestForms_IgnoreTheSecondClickOfADoubleClick(t *testing.T) {
	w := open(t, browser.Options{})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 2), nil)+proxyPath)
	press(t, w, "form[action$='/hold'] button", kb.Enter)
	waitText(t, w, "#action-notice", "Held")
	eval[bool](t, w, "window.submits = 0; addEventListener('submit', e => { submits++; e.preventDefault() }); true")
	resume, err := w.Locate("form[action$='/resume'] button")
	require.NoError(t, err)
	require.NoError(t, w.ClickAt(resume, 2))
	require.Zero(t, eval[int](t, w, "submits"))
	require.NoError(t, w.ClickAt(resume, 1))
	require.Equal(t, 1, eval[int](t, w, "submits"))
}

// refreshed returns once a refresh has been swapped in.
func refreshed(t *testing.T, w *browser.Window) {
	t.Helper()
	eval[string](t, w, "document.querySelector('h1').innerText = 'outdated'")
	refresh(t, w)
	require.NoError(t, w.WaitFor("document.querySelector('h1').innerText !== 'outdated'"))
}

func TestNotice_GoesWhenItsActionHasEnded(t *testing.T) {
	const noNotice = "document.querySelector('#action-notice') === null"
	f := newFakeFleet(time.Now(), 15).withPools()
	address := serve(t, f, nil)
	w := open(t, browser.Options{})
	setHeld := func(isHeld bool) {
		_, err := f.change("crawl", "exit-002", func(p *v1.Proxy) { p.Status.Held = isHeld })
		require.NoError(t, err)
	}

	visit(t, w, address+proxyPath)
	press(t, w, "#hold-for", "1h"+kb.Enter)
	require.NoError(t, w.WaitFor("document.activeElement.id === 'action-notice' && location.search === ''"))
	press(t, w, "#resume-reason", "paid")
	refreshed(t, w)
	waitText(t, w, "#action-notice", "Held")
	require.Equal(t, "paid", eval[string](t, w, "document.activeElement.value"), "the notice takes the focus only once")
	setHeld(false)
	refresh(t, w)
	require.NoError(t, w.WaitFor(noNotice))
	setHeld(true)
	waitText(t, w, "#state", "held")
	require.True(t, eval[bool](t, w, noNotice), "someone else's hold")

	visit(t, w, address+poolPath+"/rotate")
	press(t, w, "#reason", kb.Enter)
	waitText(t, w, "#action-notice", "Rotating")
	press(t, w, "#replicas", "7")
	refreshed(t, w)
	require.Equal(t, "replicas", eval[string](t, w, "document.activeElement.id"))
	require.NoError(t, w.Screenshot(screenshotDir, "notice", false))
	_, err := f.changePool("crawl", "shop", func(p *v1.Pool) { f.progress(p, v1.ReasonComplete) })
	require.NoError(t, err)
	refresh(t, w)
	require.NoError(t, w.WaitFor(noNotice))
	require.Empty(t, w.ConsoleErrors())
}

func TestPoolPage_UntouchedReplicasFollowThePool(t *testing.T) {
	f := newFakeFleet(time.Now(), 15).withPools()
	w := open(t, browser.Options{})
	visit(t, w, serve(t, f, nil)+poolPath)
	scale := func(replicas int, shown string) {
		_, err := f.ScalePool(t.Context(), "crawl", "shop", v1.Scale{Replicas: &replicas}, fleet.Request{})
		require.NoError(t, err)
		refresh(t, w)
		waitText(t, w, "#ready", shown)
	}
	scale(6, "of 6")
	require.NoError(t, w.WaitFor("document.querySelector('#replicas').value === '6'"))
	require.NoError(t, w.TabTo("#replicas"))
	scale(7, "of 7")
	require.NoError(t, w.WaitFor("document.querySelector('#replicas').value === '7'"), "also with the focus")

	press(t, w, "#replicas", "0"+kb.Tab)
	typed := valueOf(t, w, "replicas")
	scale(8, "of 8")
	require.NoError(t, w.WaitFor("document.querySelector('#replicas').defaultValue === '8'"))
	require.Equal(t, typed, valueOf(t, w, "replicas"), "an edit stays, also without the focus")
}

func TestFilter_RecoversFromAnOutage(t *testing.T) {
	f := newFakeFleet(time.Now(), 15).withPools()
	front := newFront(t, serve(t, f, nil))
	w := open(t, browser.Options{})
	visit(t, w, front.URL+"/?namespace=crawl")
	front.fail(disconnect)
	press(t, w, "#q", "002")
	waitText(t, w, "#filter-error", "The server does not answer")
	news := v1.Pool{Metadata: v1.Metadata{Namespace: "crawl", Name: "news"}}
	_, _, err := f.ApplyPool(t.Context(), news, fleet.Request{})
	require.NoError(t, err)

	front.repair()
	waitText(t, w, "#count", "1 of 15 proxies")
	require.NoError(t, w.WaitFor("document.querySelector('#filter-error').innerText === '' && "+noBanner))
	require.NoError(t, w.WaitFor("document.querySelector('#pool option[value=news]') !== null"))
	require.Equal(t, "crawl", valueOf(t, w, "namespace"))
}

func TestErrorPage_GoesWhenTheOutageEnds(t *testing.T) {
	f := newFakeFleet(time.Now(), 2)
	address := serve(t, f, nil)
	w := open(t, browser.Options{NoScripts: true})
	f.isDown.Store(true)
	visit(t, w, address+proxyPath)
	waitText(t, w, "main", "Temporal cannot be reached")
	f.isDown.Store(false)
	waitText(t, w, "h1", "exit-002")
}

func TestPoolForm_MarksAllItsMistakes(t *testing.T) {
	w := open(t, browser.Options{Width: 1280, Height: 900})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 2), nil)+"/pools/new")
	press(t, w, "#replicas", "5000") // and the name stays empty
	press(t, w, "#maxAge", "hourly")
	press(t, w, "#provider", "pods")
	press(t, w, "#withoutSecrets", " "+kb.Enter)
	require.NoError(t, w.WaitFor("document.activeElement.matches('#name[aria-invalid]')"))
	require.Equal(t, []string{"name", "replicas", "maxAge"},
		eval[[]string](t, w, "[...document.querySelectorAll('[aria-invalid]')].map(input => input.id)"))
	require.NoError(t, w.Screenshot(screenshotDir, "mistake-three", false))
}
