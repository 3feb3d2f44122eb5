//go:build tools

package page

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
)

// press tabs to an element and sends it keys. Tabbing into an input selects its text.
func press(t *testing.T, w *browser.Window, selector, keys string) {
	t.Helper()
	require.NoError(t, w.TabTo(selector))
	require.NoError(t, w.Press(keys))
}

func waitText(t *testing.T, w *browser.Window, selector, want string) {
	t.Helper()
	require.NoError(t, w.WaitFor(fmt.Sprintf("document.querySelector(%q)?.innerText.includes(%q)", selector, want)))
}

func TestPoolPage_CreatesScalesRotatesAndDeletes(t *testing.T) {
	for name, o := range map[string]browser.Options{"scripts": {}, "no scripts": {NoScripts: true}} {
		t.Run(name, func(t *testing.T) {
			f := newFakeFleet(time.Now(), 3)
			w := open(t, o)
			visit(t, w, serve(t, f, nil)+"/")
			press(t, w, "a[href='/pools/new']", kb.Enter)
			waitText(t, w, "h1", "Create a Pool")
			press(t, w, "#name", "shop")
			press(t, w, "#maxAge", "hourly")
			press(t, w, "#provider", "pods")
			press(t, w, ".more summary", kb.Enter)
			press(t, w, "#minReady", "2m")
			press(t, w, "#labels", "team=shop"+kb.Enter)
			waitText(t, w, "#authRef-note", "the proxies would have no login")
			waitText(t, w, "#maxAge-note", `Maximum age: "hourly"`)
			require.NoError(t, w.WaitFor("document.activeElement.matches('#maxAge[aria-invalid]')"))
			require.NoError(t, w.Screenshot(screenshotDir, "create-error", true))
			require.NoError(t, w.Press(kb.End+strings.Repeat(kb.Backspace, len("hourly"))+"1h"))
			press(t, w, "#withoutSecrets", " "+kb.Enter)
			waitText(t, w, ".notice", "Created")
			created, err := f.GetPool(t.Context(), "default", "shop")
			require.NoError(t, err)
			require.Equal(t, v1.PoolSpec{
				Replicas: new(3), Rotation: v1.Rotation{MaxAge: "1h"}, Rollout: v1.Rollout{MinReady: "2m"},
				Template: v1.PoolTemplate{
					Labels: map[string]string{"team": "shop"}, Spec: v1.ProxySpec{Provider: "pods", Port: 3128},
				},
			}, created.Spec)

			press(t, w, "#replicas", "-1"+kb.Enter)
			waitText(t, w, "#replicas-note", `Replicas: "-1" is out of range`)
			require.NoError(t, w.WaitFor("document.activeElement.id === 'replicas'"))
			require.NoError(t, w.Screenshot(screenshotDir, "scale-error", true))
			require.NoError(t, w.Press(kb.End+kb.Backspace+kb.Backspace+"7"+kb.Enter))
			waitText(t, w, "#ready", "0 of 7")

			press(t, w, "a[href$='/rotate']", kb.Enter)
			waitText(t, w, "h1", "Rotate the Pool shop?")
			press(t, w, "#reason", "banned"+kb.Enter)
			waitText(t, w, "#rollout", "0 of 7 updated")

			press(t, w, "a[href$='/delete']", kb.Enter)
			waitText(t, w, "h1", "Delete the Pool shop?")
			press(t, w, "button.danger", kb.Enter)
			waitText(t, w, "#state", "Deleting")
		})
	}
}

func TestPoolPage_CreatesFromAnotherPool(t *testing.T) {
	f := newFakeFleet(time.Now(), 15).withPools()
	source, err := f.changePool("default", "search", func(p *v1.Pool) {
		p.Spec.Rotation = v1.Rotation{MaxAge: "168h", MaxBans: 2}
		p.Status.Phase = v1.PoolReady
		p.Spec.Template.Spec = v1.ProxySpec{
			Provider: "gcp-eu", Port: 8443, CloudInit: v1.CloudInit{SecretRef: &v1.SecretRef{Name: "proxy", Key: "init"}},
			AuthRef: &v1.SecretRef{Name: "proxy", Key: "login"}, TLS: &v1.SecretRef{Name: "proxy", Key: "tls"},
			HealthCheck: v1.HealthCheck{ReplaceAfter: "10m"},
		}
	})
	require.NoError(t, err)
	w := open(t, browser.Options{NoScripts: true})
	visit(t, w, serve(t, f, nil)+"/pools/new")
	require.True(t, eval[bool](t, w, "document.querySelector('#authRef').checkVisibility()"))
	require.True(t, eval[bool](t, w, "document.querySelector('#maxBans').checkVisibility()"))
	press(t, w, "#name", "news"+kb.Enter)
	waitText(t, w, ".notice", "Created")
	created, err := f.GetPool(t.Context(), "default", "news")
	require.NoError(t, err)
	require.Equal(t, source.Spec.Template.Spec, created.Spec.Template.Spec)
	require.Equal(t, source.Spec.Rotation, created.Spec.Rotation)
}

func TestPoolPage_BackLeadsToTheFormAfterFillIn(t *testing.T) {
	w := open(t, browser.Options{})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 15).withPools(), nil)+"/pools/new")
	eval[bool](t, w, "window.isFirstPage = true")
	require.NoError(t, w.Click(".source button"))
	require.NoError(t, w.WaitFor(`!window.isFirstPage && document.readyState === "complete"`))
	require.NoError(t, w.Click("a.button.plain"))
	waitText(t, w, "main", "Pools")

	eval[bool](t, w, "history.back(), true")
	waitText(t, w, "h1", "Create a Pool")
}

func TestPoolPage_RefreshKeepsTypedText(t *testing.T) {
	f := newFakeFleet(time.Now(), 15).withPools()
	w := open(t, browser.Options{})
	visit(t, w, serve(t, f, nil)+"/pools/crawl/shop")
	press(t, w, "#replicas", "12")
	_, err := f.changePool("crawl", "shop", func(p *v1.Pool) { p.Status.UpdatedReplicas, p.Spec.Replicas = 4, new(9) })
	require.NoError(t, err)
	waitText(t, w, "#rollout", "4 of 4 updated")
	waitText(t, w, "dl", "9")
	require.Equal(t, "replicas=12", eval[string](t, w, "document.activeElement.id + '=' + document.activeElement.value"))
	require.Empty(t, w.ConsoleErrors())
}

func TestPage_CopiesGatewayURLs(t *testing.T) {
	f := newFakeFleet(time.Now(), 15).withPools()
	w := open(t, browser.Options{})
	visit(t, w, serve(t, f, nil)+"/")
	check := func(button, want string) {
		press(t, w, button, kb.Enter)
		waitText(t, w, "#copied", "Copied "+want)
		press(t, w, "#q", kb.Paste)
		require.NoError(t, w.WaitFor(fmt.Sprintf("document.querySelector('#q').value === %q", want)))
	}
	check(".url button", "http://127.0.0.1:8888")

	_, err := f.changePool("crawl", "shop", func(p *v1.Pool) { p.Status.UpdatedReplicas = 1 })
	require.NoError(t, err)
	waitText(t, w, "#pools", "1 of 4 updated")
	eval[bool](t, w, "delete Navigator.prototype.clipboard") // as on plain HTTP beyond localhost
	check("[id='pool-crawl.shop'] button", "http://pool-shop,namespace-crawl:x@127.0.0.1:8888")
	require.Empty(t, w.ConsoleErrors())
}

func TestPage_FiltersByPool(t *testing.T) {
	w := open(t, browser.Options{})
	visit(t, w, serve(t, newFakeFleet(time.Now(), 15).withPools(), nil)+"/")
	press(t, w, "#pool", "sh") // type-ahead selects shop
	waitText(t, w, "#count", "4 of 15 proxies")
	require.NoError(t, w.WaitFor("location.search === '?pool=shop'"))
}

func TestOverview_SaysThatAPoolIsStarting(t *testing.T) {
	f := newHealthyFleet()
	f.proxies = f.proxies[:1]
	f.proxies[0].Metadata.Pool = "shop" // whose own listing is behind
	f.proxies[0].Status = v1.ProxyStatus{Phase: v1.PhaseProvisioning, Since: time.Now()}
	w := open(t, browser.Options{Width: 1280, Height: 720})
	visit(t, w, serve(t, f, nil, withoutTraffic)+"/")
	waitText(t, w, "#problems", "Pool shop is starting")
	require.NotContains(t, pageText(t, w), "All is well")
	require.NoError(t, w.Screenshot(screenshotDir, "pool-starting", false))
}

func TestPool_CountsReadyMembersInWordsThatFit(t *testing.T) {
	address := serve(t, newFakeFleet(time.Now(), 15).withPools(), nil)
	w := open(t, browser.Options{Width: 1280, Height: 900})
	shows := func(picture, count string) {
		t.Helper()
		waitText(t, w, "#ready", count)
		require.NoError(t, w.Screenshot(screenshotDir, "pool-"+picture, false))
		visit(t, w, address+"/")
		waitText(t, w, "[id='pool-crawl.shop']", count)
	}

	visit(t, w, address+poolPath)
	press(t, w, "#replicas", "2"+kb.Enter)
	shows("shrinking", "4 (2 wanted)")

	visit(t, w, address+poolPath+"/delete")
	press(t, w, "button.danger", kb.Enter)
	shows("deleting", "4 (none wanted)")
}
