package server_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	unauthenticated = apiError{401, "unauthenticated", "", ""}
	forbidden       = apiError{403, "forbidden", "", ""}
	encoded         = apiError{403, "forbidden", "metadata.namespace", "%64efault"}
	wrongNamespace  = apiError{403, "forbidden", "metadata.namespace", "default"}
)

// bearer reads a proxy with the given Authorization header.
func bearer(header string) badRequest {
	return badRequest{"GET", proxyA, "", []string{"Authorization", header}, unauthenticated}
}

func queryToken(target, name string, want apiError) badRequest {
	return badRequest{"GET", target + "token=" + secretOf(name), "", nil, want}
}

func withSession(value string, headers ...string) []string {
	return append([]string{"Cookie", "egressfleet_session=" + value}, headers...)
}

// badTokens covers authentication and authorisation, which precede validation.
var badTokens = map[string]badRequest{
	"no token":                     {"GET", proxyA, "", nil, unauthenticated},
	"no token for unknown path":    {"GET", "/nowhere", "", nil, unauthenticated},
	"no token for bad name":        {"GET", "/v1/namespaces/-/proxies/A", "", nil, unauthenticated},
	"no token for wrong method":    {"BREW", proxyA, "", nil, unauthenticated},
	"no token for bad body":        {"PUT", proxyA, "{", nil, unauthenticated},
	"no token for contract":        {"GET", "/openapi.yaml", "", nil, unauthenticated},
	"no token behind health check": {"GET", "/healthz/../v1/providers", "", nil, unauthenticated},
	"token without scheme":         bearer(secretOf("admin")),
	"token of another scheme":      bearer("Basic " + secretOf("admin")),
	"token is empty":               bearer("Bearer "),
	"scheme alone":                 bearer("Bearer"),
	"token in quotes":              bearer(`Bearer "` + secretOf("admin") + `"`),
	"token with trailing text":     bearer("Bearer " + secretOf("admin") + ", Bearer x"),
	"token in upper case":          bearer("Bearer " + strings.ToUpper(secretOf("admin"))),
	"truncated token":              bearer("Bearer " + secretOf("admin")[:6]),
	"token with NUL":               bearer("Bearer " + secretOf("admin") + "\x00"),
	"token is invalid UTF-8":       bearer("Bearer \xff\xfe"),
	"token is long":                bearer("Bearer " + strings.Repeat("x", 8000)),
	"token is hash":                bearer("Bearer " + strings.Repeat("0", 64)),
	"two tokens": {
		"GET", proxyA, "", append(authAs("admin"), authAs("admin")...), unauthenticated,
	},
	"unknown session that":         {"GET", proxyA, "", withSession("nonsense"), unauthenticated},
	"session is token":             {"GET", proxyA, "", withSession(secretOf("admin")), unauthenticated},
	"session with header's scheme": {"GET", proxyA, "", withSession("Bearer " + secretOf("admin")), unauthenticated},
	"session that was changed": {
		"GET", proxyA, "", withSession(strings.Replace(sessionOf("admin"), "admin", "editor", 1)), unauthenticated,
	},
	"session is bearer": bearer("Bearer " + sessionOf("admin")),
	"session is empty":  {"GET", proxyA, "", withSession(""), unauthenticated},
	"bad token with good session": {
		"GET", proxyA, "", append(withSession(sessionOf("admin")), "Authorization", "x"), unauthenticated,
	},
	"session of another site's page": {
		"DELETE", proxyA, "", withSession(sessionOf("admin"), "Sec-Fetch-Site", "cross-site"), forbidden,
	},
	"session of another origin": {"DELETE", proxyA, "", withSession(sessionOf("admin"), "Origin", "null"), forbidden},

	"query token elsewhere":        queryToken("/v1/providers?", "crawler", unauthenticated),
	"query token near discovery":   queryToken("/v1/discovery2?", "crawler", unauthenticated),
	"unknown query token":          queryToken("/v1/discovery?", "nobody", unauthenticated),
	"query token with read scope":  queryToken("/v1/discovery?", "viewer", forbidden),
	"query token with admin scope": queryToken("/v1/discovery/pick?", "admin", forbidden),
	"query token in upper case":    {"GET", "/v1/discovery?Token=" + secretOf("crawler"), "", nil, unauthenticated},
	"query token is empty":         {"GET", "/v1/discovery?token=", "", nil, unauthenticated},
	"query token and second one":   queryToken("/v1/discovery?token="+secretOf("crawler")+"&", "crawler", duplicateToken),
	"query token via POST":         {"POST", "/v1/discovery", "token=" + secretOf("crawler"), nil, unauthenticated},

	"token in upper case, beside good one": {
		"GET", "/v1/discovery?TOKEN=" + secretOf("crawler"), "", authAs("crawler"), unknown("TOKEN", "(hidden)"),
	},
	"crawler that reads":          {"GET", proxyA, "", authAs("crawler"), forbidden},
	"crawler that lists":          {"GET", "/v1/proxies", "", authAs("crawler"), forbidden},
	"viewer that writes":          {"PUT", proxyA, gcpBody, authAs("viewer"), forbidden},
	"viewer that writes nonsense": {"PUT", proxyA, "{", authAs("viewer"), forbidden},
	"editor with skipCleanup": {
		"DELETE", proxyA + "?skipCleanup=true&reason=x", "", authAs("editor"),
		apiError{403, "forbidden", "skipCleanup", "true"},
	},
	"another namespace":            {"GET", proxyA, "", authAs("crawl-only"), wrongNamespace},
	"another namespace, to delete": {"DELETE", proxyA, "", authAs("crawl-only"), wrongNamespace},
	"another namespace, to list":   {"GET", "/v1/namespaces/default/proxies", "", authAs("crawl-only"), wrongNamespace},
	"another namespace, encoded":   {"GET", "/v1/namespaces/%64efault/proxies/a", "", authAs("crawl-only"), encoded},
	"other labels": {
		"GET", proxyA, "", authAs("gold-only"), apiError{404, "not-found", "metadata.name", "a"},
	},
	"other labels, to hold": {
		"POST", proxyA + "/hold", "{}", authAs("gold-only"), apiError{404, "not-found", "metadata.name", "a"},
	},
	"other labels, to create": {
		"PUT", "/v1/namespaces/default/proxies/new", minimalBody, authAs("gold-only"),
		apiError{403, "forbidden", "metadata.labels", "tier=gold"},
	},
}

var duplicateToken = duplicate("token", "(hidden)")

func TestBadTokens_RejectedWithoutLeaking(t *testing.T) {
	t.Parallel()
	for name, bad := range badTokens {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newAuthFixture(t, sampleProxies()...)
			resp := s.do(t, bad.method, bad.target, bad.body, bad.headers...)
			require.NotContains(t, resp.Body.String(), "s3cret")
			require.NotContains(t, s.log.String(), "s3cret")
			require.Equal(t, bad.want, parseError(t, resp))
			require.Empty(t, append(append(s.fleet.ids, s.fleet.reasons...), s.fleet.actions...), "the fleet must not be called")
		})
	}
}
