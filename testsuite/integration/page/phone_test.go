//go:build tools

package page

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
)

// longName returns a name of the greatest length, without a hyphen at which a line could break.
func longName(start string) string { return start + strings.Repeat("w", 63-len(start)) }

// withLongNames renames the namespace crawl, the Pool shop, the proxy exit-002 and the provider gcp-eu.
func (f *fakeFleet) withLongNames() *fakeFleet {
	rename := func(names ...*string) {
		for _, name := range names {
			if *name == "crawl" || *name == "shop" || *name == "exit-002" || *name == "gcp-eu" {
				*name = longName((*name)[:3])
			}
		}
	}
	for i := range f.proxies {
		p := &f.proxies[i]
		rename(&p.Metadata.Namespace, &p.Metadata.Name, &p.Metadata.Pool, &p.Spec.Provider)
		p.Metadata.Labels[longName("key")] = longName("value")
	}
	for i := range f.pools {
		p := &f.pools[i]
		rename(&p.Metadata.Namespace, &p.Metadata.Name, &p.Spec.Template.Spec.Provider)
		for j := range p.Spec.Spread {
			rename(&p.Spec.Spread[j].Provider, &p.Status.Spread[j].Provider)
		}
	}
	return f
}

func TestPage_KeepsEveryColumnInViewWithLongNames(t *testing.T) {
	usual := func() *fakeFleet { return newFakeFleet(time.Now(), 25).withPools().withStrandedPool() }
	long := usual().withLongNames()
	for _, i := range []int{0, 4} { // members are named after their Pool
		long.proxies[i].Metadata.Name = longName(long.proxies[i].Metadata.Name[5:])
	}
	w := open(t, browser.Options{Width: 1280, Height: 900})
	fits := func(page, address string) {
		visit(t, w, address)
		unfold(t, w)
		assert.Empty(t, eval[[]string](t, w, "[...document.querySelectorAll('.scroll')]"+
			".filter(e => e.scrollWidth > e.clientWidth).map(e => e.ariaLabel)"), "%s scrolls sideways", page)
		require.NoError(t, w.Screenshot(screenshotDir, page+"-1280", true))
	}
	fits("fleet", serve(t, usual(), nil))
	address := serve(t, long, nil)
	fits("long-fleet", address)
	fits("long-pool", address+"/pools/"+longName("cra")+"/"+longName("sho"))
	fits("long-proxy", address+"/proxies/"+longName("cra")+"/"+longName("exi"))
}

func TestPage_FitsAPhoneWhenLoggedIn(t *testing.T) {
	f := newFakeFleet(time.Now(), 47).withPools().withStrandedPool().withLongNames()
	f.proxies[20].Metadata.Pool = longName("lost")
	user, namespace := longName("user"), longName("cra")
	address := serve(t, f, tokens(t, map[string]string{user: "write"}))
	w := open(t, browser.Options{Width: 390, Height: 844})
	fits := func(page string) {
		overflow := eval[float64](t, w, "document.documentElement.scrollWidth - document.documentElement.clientWidth")
		assert.LessOrEqual(t, overflow, 0.0, "%s is wider than its window", page)
		assert.Empty(t, eval[[]string](t, w, "[...document.querySelectorAll('.scroll')]"+
			".filter(e => e.scrollWidth > e.clientWidth).map(e => e.ariaLabel)"), "%s scrolls sideways", page)
		require.NoError(t, w.Screenshot(screenshotDir, page+"-phone", page != "docs"))
	}
	visit(t, w, address+"/")
	fits("login")
	press(t, w, "#token", "secret-of-"+user+kb.Enter)
	waitText(t, w, ".who", "Log out")

	proxy, pool := "/proxies/"+namespace+"/"+longName("exi"), "/pools/"+namespace+"/"+longName("sho")
	for page, path := range map[string]string{
		"fleet": "/", "filtered": "/?namespace=" + namespace + "&pool=" + longName("sho") + "&q=" + longName("q"),
		"proxy": proxy, "replace": proxy + "/replace", "delete": proxy + "/delete",
		"member":  "/proxies/" + namespace + "/" + f.proxies[0].Metadata.Name,
		"trouble": "/proxies/" + namespace + "/exit-006", "absent": "/proxies/" + namespace + "/" + longName("absent"),
		"pool": pool, "rotate": pool + "/rotate", "delete-pool": pool + "/delete", "create": "/pools/new",
		"stalled": "/pools/default/search", "stranded": "/pools/" + namespace + "/prices",
		"missing": "/pools/" + namespace + "/" + longName("lost"), "docs": "/docs",
		"sites": "/sites", "site": "/sites?site=shop.example", "long-site": "/sites?site=" + longSite,
		"paused": "/sites?site=" + pausedSite, "requests": "/requests",
	} {
		visit(t, w, address+path)
		unfold(t, w)
		fits(page)
	}
}
