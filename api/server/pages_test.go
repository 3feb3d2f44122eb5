package server_test

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	pages "github.com/egressfleet/egressfleet/api/internal/page"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const pageA = "/proxies/default/a"

// form holds the headers of a same-origin form submission.
var form = []string{"Content-Type", "application/x-www-form-urlencoded", "Sec-Fetch-Site", "same-origin"}

// session returns the Cookie header of a logged-in browser.
func session(name string) []string {
	return []string{"Cookie", "egressfleet_session=" + sessionOf(name)}
}

func newLoadedFixture(t *testing.T, proxies ...v1.Proxy) *fixture {
	t.Helper()
	s := newFixture(proxies...)
	s.server.Refresh(t.Context())
	return s
}

func TestPage_ShowsFleet(t *testing.T) {
	t.Parallel()
	s := newLoadedFixture(t, sampleProxies()...)
	s.fleet.checks = map[string]v1.ProviderCheck{"gcp": {Supported: true, CheckedAt: epoch, Targets: []v1.ProviderTarget{
		{Target: "europe-west1", Ready: false, Reason: "QuotaExceeded", Message: "no address is left"},
	}}}
	s.fleet.orphans = v1.Collection{EndedAt: epoch, Providers: []v1.Collected{{Provider: "gcp", Listed: 41, Note: "many"}}}
	resp := s.do(t, "GET", "/", "")
	require.Equal(t, http.StatusOK, resp.Code, resp.Body)
	for _, want := range []string{
		`href="/proxies/default/a"`, "203.0.113.7:3128", "6 proxies", "no address is left", `"Listed">41</td>`, "many",
	} {
		require.Contains(t, resp.Body.String(), want)
	}
	require.Equal(t, "text/html; charset=UTF-8", resp.Header().Get("Content-Type"))
	require.Equal(t, "no-store", resp.Header().Get("Cache-Control"))
}

func TestPage_HasNoInlineCode(t *testing.T) {
	t.Parallel()
	s := newLoadedFixture(t, sampleProxies()...)
	for _, target := range []string{"/", pageA, pageA + "/delete", "/proxies/default/nobody"} {
		resp := s.do(t, "GET", target, "")
		policy := resp.Header().Get("Content-Security-Policy")
		require.Contains(t, policy, "default-src 'none'; script-src 'self'; style-src 'self'", target)
		require.Contains(t, policy, "frame-ancestors 'none'", target)
		require.NotContains(t, policy, "unsafe", target)
		for _, inline := range []string{`<style`, `\sstyle=`, `<script>`, `\son[a-z]+=`, `javascript:`, `hx-on`} {
			require.NotRegexp(t, inline, resp.Body.String(), target)
		}
	}
}

func TestPage_FiltersByQuery(t *testing.T) {
	t.Parallel()
	s := newLoadedFixture(t, sampleProxies()...)
	name := regexp.MustCompile(`<tr id="p-([^"]+)"`)
	for query, want := range map[string][]string{
		"q=DEFAULT%2FB":              {"default.b"},
		"q=crawl%2F":                 {"crawl.v6"},
		"q=203.0.113.10+team":        {"default.sick"},
		"q=nothing+at+all":           nil,
		"namespace=crawl":            {"crawl.v6"},
		"health=false":               {"default.sick"},
		"phase=Pending&provider=gcp": {"default.pending"},
		"labels=team%3Dnobody":       nil,
		"reason=Created&q=held":      {"default.held"},
	} {
		resp := s.do(t, "GET", "/?"+query, "")
		require.Equal(t, http.StatusOK, resp.Code, query)
		var got []string
		for _, found := range name.FindAllStringSubmatch(resp.Body.String(), -1) {
			got = append(got, found[1])
		}
		require.Equal(t, want, got, query)
	}
	resp := s.do(t, "GET", "/?phase=Pending&q=&health=", "")
	require.Equal(t, http.StatusSeeOther, resp.Code)
	require.Equal(t, "/?phase=Pending", resp.Header().Get("Location"))
	resp = s.do(t, "GET", "/?phase=Pending&q=", "", "HX-Request", "true")
	require.Equal(t, http.StatusOK, resp.Code)
	require.Equal(t, "/?phase=Pending", resp.Header().Get("HX-Replace-Url"))
	for _, query := range []string{"phase=Nonsense", "labels=((", "continue=x", "colour=red", "q=a&q=b"} {
		resp := s.do(t, "GET", "/?"+query, "")
		require.GreaterOrEqual(t, resp.Code, 400, query)
		require.Less(t, resp.Code, 500, query)
		require.Contains(t, resp.Body.String(), "<h1", query)
	}
}

const largeFleetSize = 2000

func largeFleet() []v1.Proxy {
	proxies := make([]v1.Proxy, largeFleetSize)
	for i := range proxies {
		proxies[i] = running("default", "p"+strconv.Itoa(10000+i), "203.0.113.7")
	}
	return proxies
}

func TestPage_Paginates(t *testing.T) {
	t.Parallel()
	s := newLoadedFixture(t, largeFleet()...)
	next := regexp.MustCompile(`href="([^"]+)" rel="next"`)
	seen, target := 0, "/?provider=gcp"
	for target != "" {
		body := s.do(t, "GET", target, "").Body.String()
		rows := strings.Count(body, "<tr id=")
		require.LessOrEqual(t, rows, 100)
		seen, target = seen+rows, ""
		if found := next.FindStringSubmatch(body); found != nil {
			target = strings.ReplaceAll(found[1], "&amp;", "&")
			require.Contains(t, target, "provider=gcp")
		}
	}
	require.Equal(t, largeFleetSize, seen)
}

func TestPage_ShowsTimeline(t *testing.T) {
	t.Parallel()
	s := newLoadedFixture(t, sampleProxies()...)
	s.fleet.events = []v1.Event{
		{At: epoch, Phase: v1.PhasePending, Reason: "Applied"},
		{At: epoch, Phase: v1.PhaseProvisioning, Reason: "QuotaExceeded", Class: "Quota", Detail: "no <address> is left"},
	}
	body := s.do(t, "GET", pageA, "").Body.String()
	require.Contains(t, body, "no &lt;address&gt; is left")
	require.Less(t, strings.Index(body, `<th scope="row">QuotaExceeded`), strings.Index(body, `<th scope="row">Applied`))
	require.Contains(t, body, "<b>Last error:</b> QuotaExceeded")
	require.Contains(t, body, `action="/proxies/default/a/hold"`)
	require.Equal(t, http.StatusNotFound, s.do(t, "GET", "/proxies/default/nobody", "").Code)
	require.Equal(t, http.StatusUnprocessableEntity, s.do(t, "GET", "/proxies/default/..%2Fa", "").Code)

	s.fleet.set(func(f *fakeFleet) { f.proxies["default/a"] = running("default", "a", "203.0.113.7") })
	require.NotContains(t, s.do(t, "GET", pageA, "").Body.String(), "user-data")
}

func TestPage_NeverShowsCloudInit(t *testing.T) {
	t.Parallel()
	p := running("default", "a", "203.0.113.7")
	p.Spec.CloudInit = v1.CloudInit{Inline: sentinel}
	s := newLoadedFixture(t, p)
	for _, target := range []string{"/", "/?q=" + sentinel, pageA, pageA + "/delete"} {
		body := s.do(t, "GET", target, "").Body.String()
		require.NotContains(t, strings.ReplaceAll(body, `value="`+sentinel, ""), `>`+sentinel, target)
		require.NotContains(t, body, "cloudInit", target)
	}
	require.Contains(t, s.do(t, "GET", "/?q="+sentinel, "").Body.String(), "No proxies match", "search ignores it")
}

func TestPage_FormsCallOperations(t *testing.T) {
	t.Parallel()
	for action, c := range map[string]struct {
		sent, action string
	}{
		"hold":    {"reason=billing&for=1h", "hold 1h: billing"},
		"resume":  {"", "resume: requested through the API"},
		"retry":   {"reason=now", "retry: now"},
		"replace": {"reason=banned", "replace: banned"},
	} {
		s := newLoadedFixture(t, sampleProxies()...)
		resp := s.do(t, "POST", pageA+"/"+action, c.sent+"&key=KEY", form...)
		require.Equal(t, http.StatusSeeOther, resp.Code, resp.Body)
		require.Equal(t, pageA+"?done="+action, resp.Header().Get("Location"))
		require.Equal(t, []string{c.action}, s.fleet.actions)
		require.True(t, strings.HasPrefix(s.fleet.ids[0], "KEY-"), "request ID %s", s.fleet.ids[0])
		require.Contains(t, s.do(t, "GET", pageA+"?done="+action, "").Body.String(), `role="status" tabindex="-1" autofocus`)
	}
	s := newLoadedFixture(t, sampleProxies()...)
	require.Equal(t, http.StatusBadRequest, s.do(t, "POST", pageA+"/delete", "", form...).Code, "not confirmed")
	require.Equal(t, http.StatusUnprocessableEntity, s.do(t, "POST", pageA+"/hold", "key=K&for=soon", form...).Code)
	require.Equal(t, http.StatusNotFound, s.do(t, "POST", pageA+"/explode", "key=K", form...).Code)
	require.Equal(t, http.StatusBadRequest, s.do(t, "POST", pageA+"/hold", "%zz", form...).Code)
	require.Empty(t, s.fleet.actions)
	require.Equal(t, http.StatusSeeOther, s.do(t, "POST", pageA+"/delete", "sure=yes&reason=done", form...).Code)
	require.Equal(t, []string{"done"}, s.fleet.reasons)
	require.Contains(t, s.do(t, "GET", pageA+"/delete", "").Body.String(), "Delete a?")
	require.Equal(t, http.StatusSeeOther, s.do(t, "GET", pageA+"/hold", "").Code)
}

func TestPage_RejectsCrossSiteForms(t *testing.T) {
	t.Parallel()
	contentType := []string{"Content-Type", "application/x-www-form-urlencoded"}
	for name, sent := range map[string][]string{
		"cross-site":        {"Sec-Fetch-Site", "cross-site"},
		"same-site":         {"Sec-Fetch-Site", "same-site"},
		"other origin":      {"Origin", "http://evil.test"},
		"null origin":       {"Origin", "null"},
		"no origin headers": {},
		"other port":        {"Origin", "http://127.0.0.1:9"},
		"lookalike origin":  {"Origin", "http://127.0.0.1.evil.test"},
	} {
		withoutAuth := newLoadedFixture(t, sampleProxies()...)
		resp := withoutAuth.do(t, "POST", pageA+"/hold", "key=K", append(contentType, sent...)...)
		require.Equal(t, http.StatusForbidden, resp.Code, name)
		require.Contains(t, resp.Body.String(), "<h1", name)
		require.Empty(t, withoutAuth.fleet.actions, name)

		withAuth := newAuthFixture(t, sampleProxies()...)
		headers := append(append(contentType, sent...), session("editor")...)
		require.Equal(t, http.StatusForbidden, withAuth.do(t, "POST", pageA+"/hold", "key=K", headers...).Code, name)
		require.Empty(t, withAuth.fleet.actions, name)
		headers = append(append(contentType, sent...), authAs("editor")...)
		require.Equal(t, http.StatusForbidden, withAuth.do(t, "POST", pageA+"/hold", "key=K", headers...).Code, name)
		require.Empty(t, withAuth.fleet.actions, name)
	}
	s := newAuthFixture(t, sampleProxies()...)
	sameOrigin := append(append([]string{}, form...), session("editor")...)
	require.Equal(t, http.StatusSeeOther, s.do(t, "POST", pageA+"/hold", "key=K", sameOrigin...).Code)
	require.Equal(t, http.StatusSeeOther, s.do(t, "POST", pageA+"/hold", "key=K",
		append(append(contentType, "Origin", "http://127.0.0.1"), session("editor")...)...).Code)
}

func TestNoAuth_RequiresLocalHost(t *testing.T) {
	t.Parallel()
	s := newLoadedFixture(t, sampleProxies()...)
	for host, want := range map[string]int{
		"127.0.0.1:8080": 200, "localhost": 200, "LOCALHOST:8080": 200, "localhost.:8080": 200, "fleet.localhost": 200,
		"[::1]:8080": 200, "[::1]": 200, "192.0.2.7": 200,
		"evil.test": 403, "evil.test:8080": 403, "localhost.evil.test": 403, "127.0.0.1.evil.test": 403,
		"notlocalhost": 403, "": 403, "x": 403,
	} {
		for _, target := range []string{"/", pageA, "/v1/discovery", "/v1/proxies", "/docs"} {
			r := httptest.NewRequestWithContext(t.Context(), "GET", "http://localhost"+target, nil)
			r.Host = host
			resp := httptest.NewRecorder()
			s.server.Handler().ServeHTTP(resp, r)
			require.Equal(t, want, resp.Code, "%s %s", host, target)
		}
	}
	resp := s.do(t, "POST", proxyA+"/hold", "", "Sec-Fetch-Site", "cross-site")
	require.Equal(t, http.StatusForbidden, resp.Code, "cross-site requests are refused too")
	require.Empty(t, s.fleet.actions)
}

func TestPage_EnforcesToken(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	resp := s.do(t, "GET", "/", "")
	require.Equal(t, http.StatusUnauthorized, resp.Code)
	require.Contains(t, resp.Body.String(), `action="/login"`)
	require.Equal(t, "true", resp.Header().Get("HX-Refresh"))
	resp = s.do(t, "GET", "/", "", session("crawler")...)
	require.Equal(t, http.StatusForbidden, resp.Code)
	require.Contains(t, resp.Body.String(), "lacks the read scope")
	require.Contains(t, resp.Body.String(), "Nothing was changed")

	viewed := s.do(t, "GET", pageA, "", session("viewer")...).Body.String()
	require.NotContains(t, viewed, `/hold"`)
	require.Contains(t, viewed, "Your token is read-only")
	resp = s.do(t, "POST", pageA+"/hold", "key=K", append(form, session("viewer")...)...)
	require.Equal(t, http.StatusForbidden, resp.Code)
	require.Contains(t, resp.Body.String(), "lacks the write scope")
	require.Equal(t, http.StatusForbidden, s.do(t, "GET", pageA+"/delete", "", session("viewer")...).Code)
	require.Empty(t, s.fleet.actions)

	restricted := s.do(t, "GET", "/", "", session("crawl-only")...).Body.String()
	require.Contains(t, restricted, `p-crawl.v6`)
	require.NotContains(t, restricted, `p-default.`)
	require.Contains(t, restricted, "1 proxy", "hidden proxies are not counted")
	require.Contains(t, restricted, "restricted to part of the fleet")
	require.Equal(t, http.StatusForbidden, s.do(t, "GET", pageA, "", session("crawl-only")...).Code)
	require.Equal(t, http.StatusNotFound, s.do(t, "GET", pageA, "", session("gold-only")...).Code)
	require.Equal(t, http.StatusNotFound, s.do(t, "GET", pageA+"/delete", "", session("gold-only")...).Code)
	require.Equal(t, http.StatusUnauthorized, s.do(t, "GET", "/assets/page.css", "").Code)
}

func TestLogin_RedirectsOnlyToOwnPages(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	body := s.do(t, "GET", "/?phase=Running&q=a", "").Body.String()
	require.Contains(t, body, `name="next" value="/?phase=Running&amp;q=a"`)
	require.NotContains(t, body, "http-equiv")
	require.Contains(t, s.do(t, "GET", pageA, "").Body.String(), `value="`+pageA+`"`)
	require.Contains(t, s.do(t, "GET", "/", "", "Sec-Fetch-Site", "cross-site").Body.String(), `http-equiv="refresh"`)
	for next, want := range map[string]string{
		"": "/", "/": "/", "/?q=x": "/?q=x", pageA: pageA, "//evil.test": "/", "/\\evil.test": "/", "https://evil.test/": "/",
		"/sites?site=a.test": "/sites?site=a.test", "/requests": "/requests",
		"/v1/proxies": "/", "/logout": "/", "/proxies/..//evil.test": "/proxies/..//evil.test",
	} {
		resp := s.do(t, "POST", "/login", "token="+secretOf("viewer")+"&next="+url.QueryEscape(next), form...)
		require.Equal(t, http.StatusSeeOther, resp.Code)
		require.Equal(t, want, resp.Header().Get("Location"), next)
	}
}

func TestLogin_HasThePagesStylesAndSaysWhereTheTokenIs(t *testing.T) {
	t.Parallel()
	resp := newAuthFixture(t).do(t, "GET", "/login", "")
	styles := pages.Assets()["page.css"].Content
	sum := sha256.Sum256(styles)
	require.Contains(t, resp.Body.String(), "<style>"+string(styles)+"</style>")
	require.Contains(t, resp.Header().Get("Content-Security-Policy"),
		"default-src 'none'; style-src 'sha256-"+base64.StdEncoding.EncodeToString(sum[:])+"';")
	require.Regexp(t, "<code>token</code> in the fleet folder.*egressfleet token create", resp.Body.String())
}

func TestPage_ReportsOutages(t *testing.T) {
	t.Parallel()
	s := newFixture(sampleProxies()...)
	resp := s.do(t, "GET", "/", "")
	require.Equal(t, http.StatusOK, resp.Code, "the problems matter most during an outage")
	require.Regexp(t, `(?s)id="problems".*Temporal.*the proxy list has not loaded yet`, resp.Body.String())
	require.NotRegexp(t, "All is well|0 proxies|No proxies yet", resp.Body.String())

	s.server.Refresh(t.Context())
	s.fleet.set(func(f *fakeFleet) { f.fail = fleet.ErrUnavailable })
	s.clock.advance(10 * time.Second) // the last run is cached for that long
	s.server.Refresh(t.Context())
	body := s.do(t, "GET", "/", "").Body.String()
	require.Regexp(t, `(?s)id="problems".*Temporal.*not refreshed`, body)
	require.Contains(t, body, "The last run could not be loaded")
	require.Contains(t, body, `p-default.a`)
	require.Equal(t, http.StatusServiceUnavailable, s.do(t, "GET", pageA, "").Code)
	require.Contains(t, body, `data-stale-seconds="10"`)

	s.clock.advance(time.Hour)
	require.Regexp(t, `(?s)data-stale-seconds="3610".*too old`, s.do(t, "GET", "/", "").Body.String())

	s.fleet.set(func(f *fakeFleet) { f.fail = errors.New("a secret error") })
	resp = s.do(t, "GET", pageA, "")
	require.Equal(t, http.StatusInternalServerError, resp.Code)
	require.NotContains(t, resp.Body.String(), "secret error")
	require.Contains(t, s.log.String(), "a secret error")
}

func TestPage_AssetsAreCacheable(t *testing.T) {
	t.Parallel()
	s := newLoadedFixture(t)
	body := s.do(t, "GET", "/", "").Body.String()
	loaded := regexp.MustCompile(`(?:src|href)="(/assets/[^"]+)"`).FindAllStringSubmatch(body, -1)
	require.Len(t, loaded, 6)
	for _, l := range loaded {
		u, err := url.Parse(l[1])
		require.NoError(t, err)
		resp := s.do(t, "GET", u.String(), "")
		require.Equal(t, http.StatusOK, resp.Code, l[1])
		require.Contains(t, resp.Header().Get("Cache-Control"), "immutable")
		require.NotEmpty(t, u.Query().Get("v"))
	}
	for _, target := range []string{"/assets/htmx.LICENSE", "/assets/..%2Fpage.go", "/assets/", "/assets/x"} {
		require.Equal(t, http.StatusNotFound, s.do(t, "GET", target, "").Code, target)
	}
}

func TestPage_ShowsDrain(t *testing.T) {
	t.Parallel()
	proxies := sampleProxies()
	for i := range proxies {
		proxies[i].Status.Phase, proxies[i].Status.DrainUntil = v1.PhaseReplacing, epoch.AddDate(0, 0, 1)
	}
	s := newLoadedFixture(t, proxies...)
	require.Contains(t, s.do(t, "GET", "/", "").Body.String(), ">draining<")
	require.Contains(t, s.do(t, "GET", "/", "").Body.String(), "Drain ends")
	require.Contains(t, s.do(t, "GET", pageA, "").Body.String(), "drain ends")
}
