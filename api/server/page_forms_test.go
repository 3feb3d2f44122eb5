package server_test

import (
	"crypto/sha256"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/secrets"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
)

var (
	fromBrowser = []string{"Accept", "text/html,application/xhtml+xml,*/*;q=0.8"}
	inputError  = regexp.MustCompile(`<p id="(\w+)-note" class="invalid" role="alert">([^<]*)`)
)

// inputErrors returns the errors that a page shows, by input.
func inputErrors(resp *httptest.ResponseRecorder) map[string]string {
	all := map[string]string{}
	for _, found := range inputError.FindAllStringSubmatch(resp.Body.String(), -1) {
		all[found[1]] = html.UnescapeString(found[2])
	}
	return all
}

// newCheckingFixture knows the providers gcp and local, and the secrets proxy/login and proxy/init.
func newCheckingFixture(t *testing.T) *fixture {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "proxy"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "proxy", "login"), []byte("ann:"+sentinel), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "proxy", "init"), []byte("plum"), 0o600))
	s := newPoolPageFixture(t)
	s.restart(t, s.fleet, server.Options{
		Secrets: &secrets.Store{Dir: dir},
		Providers: func() (v1.ProviderList, bool) {
			return v1.ProviderList{Items: []v1.Provider{{Name: "gcp", Type: "gcp"}, {Name: "local", Type: "local"}}}, true
		},
	})
	return s
}

func TestPoolForm_RefusesAPoolThatWouldStall(t *testing.T) {
	t.Parallel()
	s := newCheckingFixture(t)
	const unknown = `Provider: "locl" is not in the providers file; use one of gcp, local`
	for changes, want := range map[string]map[string]string{
		"provider=locl&withoutSecrets=": {"provider": unknown},
		"provider=locl":                 {"provider": unknown},
		"authRef=proxy/logn":            {"authRef": "Login secret cannot be used: it is not in secretsDir"},
		"authRef=proxy/init":            {"authRef": "not in the form user:password"},
		"healthAuthRef=default/a/b":     {"healthAuthRef": "cannot be used"},
		"provider=locl&port=x&name=A&cloudInit=a/b&tls=a/b&authRef=proxy/login": {
			"provider": unknown, "port": "whole number", "name": "DNS label", "cloudInit": "secretsDir", "tls": "secretsDir",
		},
	} {
		resp := s.submit(t, "editor", newPoolPage, poolForm(t, changes))
		require.Equal(t, http.StatusUnprocessableEntity, resp.Code, changes)
		got := inputErrors(resp)
		require.Len(t, got, len(want), changes)
		for input, text := range want {
			require.Contains(t, got[input], text, changes)
		}
		require.NotRegexp(t, sentinel+"|plum", resp.Body.String()+s.log.String())
	}
	require.Empty(t, s.fleet.ids, "nothing was written")

	resp := s.submit(t, "editor", newPoolPage, poolForm(t, "authRef=proxy/login&cloudInit=proxy/init"))
	require.Equal(t, http.StatusSeeOther, resp.Code, inputErrors(resp))
}

func TestPoolForm_DoesNotRevealSecretsThatTheTokenMayNotUse(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	text := fmt.Appendf(nil, "tokens: [{name: me, sha256: %x, scopes: [write], namespaces: [crawl], sharedSecrets: []}]",
		sha256.Sum256([]byte(secretOf("me"))))
	require.NoError(t, os.WriteFile(path, text, 0o600))
	keys, err := access.Open(path, nil, nil)
	require.NoError(t, err)
	s := newFixtureWithKeys(keys)
	s.restart(t, s.fleet, server.Options{Secrets: &secrets.Store{Dir: t.TempDir()}})
	for _, changes := range []string{
		"namespace=crawl&authRef=proxy/logn", "authRef=default/a/b", "namespace=crawl&authRef=default/a/b",
	} {
		resp := s.do(t, "POST", newPoolPage, poolForm(t, changes), slices.Concat(form, authAs("me"))...)
		require.Len(t, inputErrors(resp), 1, changes)
		require.NotContains(t, resp.Body.String(), "secretsDir", changes)
	}
}

func TestPoolForm_SentTwiceCreatesOnePool(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	for range 2 {
		resp := s.submit(t, "editor", newPoolPage, poolForm(t, ""))
		require.Equal(t, "/pools/default/news?done=create", resp.Header().Get("Location"), inputErrors(resp))
		s.restart(t, s.fleet, server.Options{})
	}
	require.Len(t, s.fleet.ids, 1)
	different := s.submit(t, "editor", newPoolPage, poolForm(t, "replicas=9"))
	require.Contains(t, inputErrors(different)["name"], "other settings")

	s.submit(t, "editor", "/pools/default/news/delete", "sure=yes")
	require.Contains(t, inputErrors(s.submit(t, "editor", newPoolPage, poolForm(t, "")))["name"], "being deleted")
}

func TestPoolForm_FillInReplacesOnlyWhatItCopies(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	body := poolForm(t, "from=default/shop&labels=a%3Db&tls=old/tls&healthDisabled=yes")
	filled := s.submit(t, "editor", "/pools/fill", body).Body.String()
	for _, want := range []string{
		`name="name" value="news"`, `name="replicas" value="2"`, `name="labels" value="a=b"`,
		`name="authRef" value="shop/login"`, `name="tls" value=""`, `name="healthDisabled" type="checkbox" value="yes">`,
	} {
		require.Contains(t, filled, want)
	}
	require.Empty(t, s.fleet.ids, "nothing was written")
	require.Equal(t, http.StatusForbidden, s.submit(t, "viewer", "/pools/fill", body).Code)
}

func TestActionForms_ComeBackAfterAFailure(t *testing.T) {
	t.Parallel()
	const member = "/proxies/default/shop-1"
	s := newPoolPageFixture(t)
	resp := s.submit(t, "editor", member+"/hold", "key=K&reason=billing&for=1+hour")
	require.Equal(t, http.StatusUnprocessableEntity, resp.Code)
	require.Contains(t, inputErrors(resp)["for"], `Duration: "1 hour" is not a duration`)
	require.Regexp(t, `(?s)value="billing".*value="1 hour"`, resp.Body.String())

	s.fleet.set(func(f *fakeFleet) { f.fail = fleet.ErrUnavailable })
	for _, target := range []string{
		member + "/hold", member + "/resume", member + "/retry", member + "/replace", member + "/delete",
		shopPage + "/scale", shopPage + "/rotate", shopPage + "/delete",
	} {
		resp := s.submit(t, "editor", target, "key=K&sure=yes&reason=7&replicas=7")
		require.Equal(t, http.StatusServiceUnavailable, resp.Code, target)
		require.Regexp(t, `(?s)action="`+target+`".*name="key" value="K".*Temporal cannot be reached.*value="7"`,
			resp.Body.String())
		require.Empty(t, resp.Header().Get("Refresh"), "it would discard what was typed")
	}
	require.Equal(t, "5", s.do(t, "GET", shopPage, "", session("editor")...).Header().Get("Refresh"))
}

func TestDeleteForm_ReportsNoErrorIfTheObjectIsGone(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	for _, path := range []string{"/proxies/default/gone", "/pools/default/gone"} {
		const want = "There is nothing left to delete"
		require.Contains(t, s.submit(t, "editor", path+"/delete", "sure=yes").Body.String(), want)
		require.Contains(t, s.do(t, "GET", path+"?done=delete", "", session("editor")...).Body.String(), want)
		require.NotContains(t, s.do(t, "GET", path, "", session("editor")...).Body.String(), want)
	}
}

func TestFilterForms_ShowAMistakeAtItsInput(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	for target, want := range map[string]string{
		"/?labels=((&q=shop": `value="shop".*name="labels" value="\(\("[^>]*aria-invalid.*not applied. Labels.*hx-get="/" `,
		"/requests?failed=true&site=https://a.test/b": `value="https://a.test/b"[^>]*aria-invalid.* checked` +
			`.*not applied. Site.*hx-get="/requests" `,
	} {
		resp := s.do(t, "GET", target, "", session("viewer")...)
		require.Equal(t, http.StatusUnprocessableEntity, resp.Code, target)
		require.Regexp(t, "(?s)"+want, resp.Body.String())
	}
	require.Contains(t, s.view(t, "viewer", "/?provider=gone"), `<option value="gone" selected>`)
}

func TestErrors_AreAPageOnlyForBrowsers(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	get := func(target string, headers ...string) *httptest.ResponseRecorder {
		return s.do(t, "GET", target, "", slices.Concat(headers, session("viewer"))...)
	}
	for _, target := range []string{"/pools", "/nothing/here"} {
		resp := get(target, fromBrowser...)
		require.Equal(t, http.StatusNotFound, resp.Code)
		require.Contains(t, resp.Body.String(), "No such page")
		require.Equal(t, "application/problem+json", get(target, "Accept", "*/*").Header().Get("Content-Type"))
	}
	require.Contains(t, get("/logout", fromBrowser...).Body.String(), "This address is not a page")
	require.Equal(t, "application/problem+json", get("/v1/nothing", fromBrowser...).Header().Get("Content-Type"))

	require.Contains(t, s.do(t, "GET", "/docs", "", fromBrowser...).Body.String(), `name="next" value="/docs"`)
	secondLogout := s.do(t, "POST", "/logout", "", slices.Concat(form, fromBrowser)...)
	require.Contains(t, secondLogout.Body.String(), `action="/login"`)
}

func TestLogin_SetsACookieThatTheBrowserKeeps(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t)
	login := func(origin string) *httptest.ResponseRecorder {
		pasted := url.QueryEscape(" " + secretOf("viewer") + "\t")
		return s.do(t, "POST", "/login", "token="+pasted, slices.Concat(form[:2], pageAt(origin))...)
	}
	for origin, isSecure := range map[string]bool{
		"http://127.0.0.1:8080": false, "http://localhost": false, "http://[::1]:8080": false,
		"https://127.0.0.1:8080": true, "https://fleet.example": true,
	} {
		cookies := login(origin).Result().Cookies()
		require.Len(t, cookies, 1, origin)
		require.Equal(t, isSecure, cookies[0].Secure, origin)
	}
	refused := login("http://fleet.example")
	require.Empty(t, refused.Result().Cookies())
	require.Contains(t, refused.Body.String(), "A login needs HTTPS or a loopback address")
}

func TestPoolForm_MarksEveryMistakeAtOnce(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	for changes, want := range map[string][]string{
		"name=My+Pool&replicas=5000&maxAge=hourly": {"name", "replicas", "maxAge"},
		"name=&namespace=&provider=&port=":         {"name", "namespace", "provider", "port"},
		"port=70000&labels=a/b/c=d&replaceAfter=soon&healthTarget=ftp://x&idleAfter=1s&maxBans=99&minReady=x": {
			"port", "labels", "replaceAfter", "healthTarget", "idleAfter", "maxBans", "minReady",
		},
		"name=shop&port=70000": {"name", "port"}, // the name is taken
		// The second input of each would be right if the first were.
		"namespace=Crawl&authRef=crawl/proxy/login": {"namespace"},
		"maxUnavailable=one&maxSurge=0":             {"maxUnavailable"},
		"maxAge=1s&minReady=2m":                     {"maxAge"},
	} {
		resp := s.submit(t, "editor", newPoolPage, poolForm(t, changes))
		require.ElementsMatch(t, want, slices.Collect(maps.Keys(inputErrors(resp))), changes)
	}
	require.Empty(t, s.fleet.ids, "nothing was written")
}
