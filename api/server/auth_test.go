package server_test

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
)

// tokensTemplate is a tokens file with a SUM-name placeholder for each hash.
const tokensTemplate = `
tokens:
- {name: crawler, sha256: SUM-crawler, scopes: [discovery]}
- {name: viewer, sha256: SUM-viewer, scopes: [read]}
- {name: editor, sha256: SUM-editor, scopes: [write]}
- {name: admin, sha256: SUM-admin, scopes: [admin]}
- {name: crawl-only, sha256: SUM-crawl-only, scopes: [admin], namespaces: [crawl]}
- {name: gold-only, sha256: SUM-gold-only, scopes: [admin], labels: tier=gold}
- {name: limited, sha256: SUM-limited, scopes: [read], requestsPerSecond: 0.5}
- {name: gateway, sha256: SUM-gateway, scopes: [gateway]}
`

const gcpBody = `{"spec": {"provider": "gcp", "port": 3128}}`

func secretOf(name string) string { return "s3cret-of-" + name }

func writeTokensFile(dir string) (path string, err error) {
	text := tokensTemplate
	for _, name := range []string{
		"crawler", "viewer", "editor", "admin", "crawl-only", "gold-only", "limited", "gateway",
	} {
		sum := sha256.Sum256([]byte(secretOf(name)))
		text = strings.Replace(text, "SUM-"+name+",", hex.EncodeToString(sum[:])+",", 1)
	}
	path = filepath.Join(dir, "tokens.yaml")
	return path, os.WriteFile(path, []byte(text), 0o600)
}

// newAuthFixture returns a refreshed fixture that requires tokens.
func newAuthFixture(t *testing.T, proxies ...v1.Proxy) *fixture {
	t.Helper()
	path, err := writeTokensFile(t.TempDir())
	require.NoError(t, err)
	keys, err := access.Open(path, nil, nil)
	require.NoError(t, err)
	s := newFixtureWithKeys(keys, proxies...)
	s.server.Refresh(t.Context())
	return s
}

// replicaKeys returns the same tokens as loaded by another API process, with rate limits of its own.
func replicaKeys() *access.File {
	dir, err := os.MkdirTemp("", "tokens-*")
	if err != nil {
		panic(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	path, err := writeTokensFile(dir)
	if err != nil {
		panic(err)
	}
	file, err := access.Open(path, nil, func() time.Time { return epoch }) // a stopped clock prevents reloads
	if err != nil {
		panic(err)
	}
	return file
}

// sessionOf returns a session issued by another API process.
func sessionOf(name string) string {
	return replicaKeys().Seal(access.Session{Token: secretOf(name), Until: epoch.Add(time.Hour), User: access.AnyUser})
}

func authAs(name string) []string { return []string{"Authorization", "Bearer " + secretOf(name)} }

func TestAuth_OnlyHealthChecksArePublic(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	for path, item := range loadContract(t).Paths.Map() {
		for method := range item.Operations() {
			target := strings.NewReplacer("{namespace}", "default", "{name}", "a").Replace(path)
			want := http.StatusUnauthorized
			if path == "/healthz" || path == "/readyz" {
				want = http.StatusOK
			}
			resp := s.do(t, method, target, "")
			require.Equal(t, want, resp.Code, "%s %s", method, target)
			if want == http.StatusUnauthorized {
				require.Equal(t, `Bearer realm="egressfleet"`, resp.Header().Get("WWW-Authenticate"))
				require.Contains(t, resp.Body.String(), "a token is required: send it as Authorization: Bearer TOKEN")
			}
		}
	}
	for _, target := range []string{"/", "/nowhere", "/v1", "/metrics", "/healthz//", "/healthz%2F"} {
		require.Equal(t, http.StatusUnauthorized, s.do(t, "GET", target, "").Code, target)
	}
}

func TestAuth_RejectsInvalidCredentials(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t)
	for name, headers := range map[string][]string{
		"empty token":    {"Authorization", "Bearer "},
		"unknown token":  {"Authorization", "Bearer nonsense"},
		"another scheme": {"Authorization", "Basic " + secretOf("admin")},
		"no scheme":      {"Authorization", secretOf("admin")},
		"two headers":    {"Authorization", "Bearer " + secretOf("admin"), "Authorization", "Bearer " + secretOf("viewer")},
		"bad token with good session": {
			"Authorization", "Bearer nonsense", "Cookie", "egressfleet_session=" + sessionOf("admin"),
		},
		"a token as a session": {"Cookie", "egressfleet_session=" + secretOf("admin")},
		"a bad session":        {"Cookie", "egressfleet_session=nonsense"},
		"another cookie":       {"Cookie", "session=" + sessionOf("admin")},
	} {
		resp := s.do(t, "GET", "/v1/providers", "", headers...)
		require.Equal(t, http.StatusUnauthorized, resp.Code, name)
		require.Equal(t, "unauthenticated", problemKind(t, resp.Body.Bytes()), name)
		require.NotContains(t, resp.Body.String(), "s3cret", name)
	}
	require.NotContains(t, s.log.String(), "s3cret")
}

func TestAuth_EnforcesScopes(t *testing.T) {
	t.Parallel()
	for target, want := range map[string]map[string]int{
		"GET /v1/discovery":                               {"crawler": 200, "viewer": 200, "admin": 200},
		"GET /v1/providers":                               {"crawler": 403, "viewer": 200},
		"GET " + proxyA:                                   {"crawler": 403, "viewer": 200, "editor": 200},
		"GET " + proxyA + "/timeline":                     {"crawler": 403, "viewer": 200},
		"GET /v1/namespaces/default/proxies":              {"crawler": 403, "viewer": 200},
		"PUT " + proxyA:                                   {"crawler": 403, "viewer": 403, "editor": 200},
		"POST " + proxyA + "/hold":                        {"crawler": 403, "viewer": 403, "editor": 200},
		"DELETE " + proxyA:                                {"crawler": 403, "viewer": 403, "editor": 202},
		"DELETE " + proxyA + "?skipCleanup=true&reason=x": {"editor": 403, "admin": 202},
	} {
		for name, status := range want {
			method, path, _ := strings.Cut(target, " ")
			body := ""
			if method == "PUT" {
				body = gcpBody
			}
			s := newAuthFixture(t, sampleProxies()...)
			resp := s.do(t, method, path, body, authAs(name)...)
			require.Equal(t, status, resp.Code, "%s as %s: %s", target, name, resp.Body)
			if status == http.StatusForbidden {
				require.Equal(t, "forbidden", problemKind(t, resp.Body.Bytes()))
				require.Contains(t, resp.Body.String(), name, "the error names the token")
				require.Empty(t, s.fleet.actions, "the fleet must not be called")
			}
		}
	}
}

func TestAuth_EnforcesNamespaces(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	require.Equal(t, http.StatusOK, s.do(t, "GET", "/v1/namespaces/crawl/proxies/v6", "", authAs("crawl-only")...).Code)
	for _, target := range []string{proxyA, "/v1/namespaces/default/proxies", proxyA + "/timeline"} {
		resp := s.do(t, "GET", target, "", authAs("crawl-only")...)
		require.Equal(t, http.StatusForbidden, resp.Code, target)
		require.Contains(t, resp.Body.String(), `"field":"metadata.namespace","value":"default"`)
	}
	var list v1.Discovery
	require.NoError(t, json.Unmarshal(s.do(t, "GET", "/v1/discovery", "", authAs("crawl-only")...).Body.Bytes(), &list))
	require.Len(t, list.Proxies, 1)
	require.Equal(t, "v6", list.Proxies[0].Name)
	require.Equal(t, "http://[2001:db8::7]:3128\n",
		s.do(t, "GET", "/v1/discovery?format=txt", "", authAs("crawl-only")...).Body.String())
}

func TestAuth_HidesProxiesOutsideSelector(t *testing.T) {
	t.Parallel()
	gold := running("default", "gold", "203.0.113.20")
	gold.Metadata.Labels = map[string]string{"tier": "gold"}
	s := newAuthFixture(t, append(sampleProxies(), gold)...)
	token := authAs("gold-only")
	require.Equal(t, http.StatusOK, s.do(t, "GET", "/v1/namespaces/default/proxies/gold", "", token...).Code)
	for _, call := range []string{
		"GET " + proxyA, "GET " + proxyA + "/timeline", "DELETE " + proxyA, "POST " + proxyA + "/hold",
		"POST " + proxyA + "/replace", "POST " + proxyA + "/retry", "POST " + proxyA + "/resume",
	} {
		method, target, _ := strings.Cut(call, " ")
		require.Equal(t, http.StatusNotFound, s.do(t, method, target, "", token...).Code, call)
	}
	require.Empty(t, s.fleet.actions)
	var list struct{ Items []v1.Proxy }
	require.NoError(t, json.Unmarshal(
		s.do(t, "GET", "/v1/namespaces/default/proxies", "", token...).Body.Bytes(), &list))
	require.Len(t, list.Items, 1)
	require.Equal(t, "gold", list.Items[0].Metadata.Name)

	labelled := `{"metadata": {"labels": {"tier": "gold"}}, "spec": {"provider": "local", "port": 3128}}`
	require.Equal(t, http.StatusForbidden, s.do(t, "PUT", proxyA, labelled, token...).Code, "outside the selector")
	fresh := "/v1/namespaces/default/proxies/new"
	resp := s.do(t, "PUT", fresh, minimalBody, token...)
	require.Equal(t, http.StatusForbidden, resp.Code)
	require.Contains(t, resp.Body.String(), `"field":"metadata.labels","value":"tier=gold"`)
	require.Equal(t, http.StatusCreated, s.do(t, "PUT", fresh, labelled, token...).Code)
	require.Equal(t, http.StatusOK, s.do(t, "PUT", fresh, labelled, token...).Code)
}

func TestAuth_QueryTokenOnlyForDiscovery(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	status := func(target, name string) int { return s.do(t, "GET", target+"token="+secretOf(name), "").Code }
	require.Equal(t, http.StatusOK, status("/v1/discovery?", "crawler"))
	require.Equal(t, http.StatusOK, status("/v1/discovery?format=txt&", "crawler"))
	require.Equal(t, http.StatusForbidden, status("/v1/discovery?", "viewer"), "a higher scope is refused in a URL")
	require.Equal(t, http.StatusUnauthorized, status("/v1/discovery?", "nobody"))
	require.Equal(t, http.StatusUnauthorized, status("/v1/providers?", "crawler"), "other routes ignore it")
	require.NotContains(t, s.log.String(), "s3cret")
}

func TestAuth_RateLimitsPerToken(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t)
	require.Equal(t, http.StatusOK, s.do(t, "GET", "/v1/providers", "", authAs("limited")...).Code)
	resp := s.do(t, "GET", "/v1/providers", "", authAs("limited")...)
	require.Equal(t, http.StatusTooManyRequests, resp.Code)
	require.Equal(t, "too-many-requests", problemKind(t, resp.Body.Bytes()))
	require.Equal(t, "2", resp.Header().Get("Retry-After"))
	require.Equal(t, http.StatusOK, s.do(t, "GET", "/v1/providers", "", authAs("viewer")...).Code, "another token")
}

func TestAuth_RejectsCrossSiteSession(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	session := []string{"Cookie", "egressfleet_session=" + sessionOf("editor")}
	hold := func(headers ...string) int {
		return s.do(t, "POST", proxyA+"/hold", "", append(session, headers...)...).Code
	}
	require.Equal(t, http.StatusOK, hold("Sec-Fetch-Site", "same-origin"))
	require.Equal(t, http.StatusForbidden, hold("Sec-Fetch-Site", "cross-site"))
	require.Equal(t, http.StatusForbidden, hold("Origin", "https://evil.example"))
	require.Equal(t, http.StatusOK, s.do(t, "POST", proxyA+"/hold", "",
		append(authAs("editor"), "Sec-Fetch-Site", "cross-site")...).Code, "bearer tokens need no CSRF check")
}

func TestLogin_SessionLifecycle(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	const form = "application/x-www-form-urlencoded"
	login := func(token string, headers ...string) *httptest.ResponseRecorder {
		return s.do(t, "POST", "/login", "token="+token, append([]string{"Content-Type", form}, headers...)...)
	}
	formPage := s.do(t, "GET", "/login", "")
	require.Equal(t, http.StatusUnauthorized, formPage.Code)
	require.Contains(t, formPage.Body.String(), `<input id="token" type="password"`)
	require.Contains(t, formPage.Header().Get("Content-Security-Policy"), "default-src 'none'")

	loggedIn := login(secretOf("viewer"))
	require.Equal(t, http.StatusSeeOther, loggedIn.Code)
	cookie := loggedIn.Result().Cookies()[0]
	require.True(t, cookie.HttpOnly && cookie.Secure && cookie.SameSite == http.SameSiteStrictMode)
	require.NotContains(t, cookie.Value, secretOf("viewer"))
	require.Equal(t, 12*60*60, cookie.MaxAge)
	status := func() int { return s.do(t, "GET", proxyA, "", "Cookie", cookie.Name+"="+cookie.Value).Code }
	require.Equal(t, http.StatusOK, status())
	require.Equal(t, http.StatusUnauthorized, s.do(t, "GET", proxyA, "", "Authorization", "Bearer "+cookie.Value).Code,
		"a session is not a bearer token")

	for _, refused := range []*httptest.ResponseRecorder{
		login("nonsense"), login(""), login(secretOf("viewer"), "Sec-Fetch-Site", "cross-site"),
		login(strings.Repeat("x", 5000)),
	} {
		require.Empty(t, refused.Result().Cookies())
		require.GreaterOrEqual(t, refused.Code, http.StatusUnauthorized)
	}
	s.clock.advance(12*time.Hour - time.Second)
	require.Equal(t, http.StatusOK, status())
	s.clock.advance(time.Second)
	require.Equal(t, http.StatusUnauthorized, status(), "the server enforces expiry")
	require.NotContains(t, s.log.String(), "s3cret")
}

func TestLogin_AsksAgainAfterAnUnknownToken(t *testing.T) {
	t.Parallel()
	resp := newAuthFixture(t).do(t, "POST", "/login", "token=typo", form...)
	require.Equal(t, http.StatusUnauthorized, resp.Code)
	require.Equal(t, `Bearer realm="egressfleet"`, resp.Header().Get("WWW-Authenticate"))
	require.Contains(t, resp.Body.String(), "Unknown token.")
}

func TestLogin_IsRateLimited(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t)
	var last int
	for range 21 {
		last = s.do(t, "POST", "/login", "token=guess", "Content-Type", "application/x-www-form-urlencoded").Code
	}
	require.Equal(t, http.StatusTooManyRequests, last)
	oversized := s.do(t, "POST", "/login", "next=/proxies/"+strings.Repeat("x", 5000), form...)
	require.NotContains(t, oversized.Body.String(), "xxx", "the form size limit still applies")
}

func TestAudit_LogsEveryWrite(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	s.do(t, "GET", proxyA, "", authAs("editor")...)
	s.do(t, "PUT", proxyA, gcpBody, authAs("editor")...)
	s.do(t, "DELETE", proxyA, "", authAs("viewer")...)
	s.do(t, "DELETE", proxyA, "")
	var lines []map[string]any
	for line := range strings.Lines(s.log.String()) {
		var entry map[string]any
		require.NoError(t, json.Unmarshal([]byte(line), &entry))
		if entry["msg"] == "audit" {
			lines = append(lines, entry)
		}
	}
	require.Len(t, lines, 3)
	for i, want := range []map[string]any{
		{"who": "editor", "method": "PUT", "namespace": "default", "name": "a", "status": 200.0},
		{"who": "viewer", "method": "DELETE", "name": "a", "status": 403.0, "problem": "forbidden"},
		{"who": "nobody", "method": "DELETE", "status": 401.0, "problem": "unauthenticated"},
	} {
		for key, value := range want {
			require.Equal(t, value, lines[i][key], key)
		}
	}
}

func problemKind(t *testing.T, body []byte) string {
	t.Helper()
	var document struct{ Type string }
	require.NoError(t, json.Unmarshal(body, &document), string(body))
	return strings.TrimPrefix(document.Type, "urn:egressfleet:problem:")
}

func TestAuth_GatewayTokenOnlyReportsAndReadsStatistics(t *testing.T) {
	t.Parallel()
	s := newAuthFixture(t, sampleProxies()...)
	others := map[string]int{
		"GET /healthz": 200, "GET /readyz": 200, "GET /login": 401, "POST /logout": 303, "POST " + reportPath: 400,
		"GET /v1/sites": 404, "GET /v1/requests": 404, // this server has no gateway
	}
	headers := append(authAs("gateway"),
		"Content-Type", "application/x-www-form-urlencoded", "Sec-Fetch-Site", "same-origin")
	for _, route := range s.server.Routes() {
		call := route.Method + " " + route.Path
		resp := s.do(t, route.Method, strings.ReplaceAll(route.Path, ":", ""), "token="+secretOf("gateway"), headers...)
		require.Equal(t, cmp.Or(others[call], http.StatusForbidden), resp.Code, call)
	}
}
