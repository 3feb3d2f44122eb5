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
	"no token":                       {"GET", proxyA, "", nil, unauthenticated},
	"no token for nothing":           {"GET", "/nowhere", "", nil, unauthenticated},
	"no token for a bad name":        {"GET", "/v1/namespaces/-/proxies/A", "", nil, unauthenticated},
	"no token for a wrong method":    {"BREW", proxyA, "", nil, unauthenticated},
	"no token for a bad body":        {"PUT", proxyA, "{", nil, unauthenticated},
	"no token for the contract":      {"GET", "/openapi.yaml", "", nil, unauthenticated},
	"no token behind a health check": {"GET", "/healthz/../v1/providers", "", nil, unauthenticated},
	"a token without a scheme":       bearer(secretOf("boss")),
	"a token of another scheme":      bearer("Basic " + secretOf("boss")),
	"a token that is empty":          bearer("Bearer "),
	"a scheme alone":                 bearer("Bearer"),
	"a token in quotes":              bearer(`Bearer "` + secretOf("boss") + `"`),
	"a token with more behind it":    bearer("Bearer " + secretOf("boss") + ", Bearer x"),
	"a token in capitals":            bearer("Bearer " + strings.ToUpper(secretOf("boss"))),
	"half a token":                   bearer("Bearer " + secretOf("boss")[:6]),
	"a token with a zero byte":       bearer("Bearer " + secretOf("boss") + "\x00"),
	"a token that is no UTF-8":       bearer("Bearer \xff\xfe"),
	"a token that is long":           bearer("Bearer " + strings.Repeat("x", 8000)),
	"a token that is a hash":         bearer("Bearer " + strings.Repeat("0", 64)),
	"two tokens": {
		"GET", proxyA, "", append(authHeader("boss"), authHeader("boss")...), unauthenticated,
	},
	"a session that nobody has":        {"GET", proxyA, "", withSession("nonsense"), unauthenticated},
	"a session that is a token":        {"GET", proxyA, "", withSession(secretOf("boss")), unauthenticated},
	"a session with a header's scheme": {"GET", proxyA, "", withSession("Bearer " + secretOf("boss")), unauthenticated},
	"a session that was changed": {
		"GET", proxyA, "", withSession(strings.Replace(sessionOf("boss"), "boss", "editor", 1)), unauthenticated,
	},
	"a session that is a bearer": bearer("Bearer " + sessionOf("boss")),
	"a session that is empty":    {"GET", proxyA, "", withSession(""), unauthenticated},
	"a bad token with a good session": {
		"GET", proxyA, "", append(withSession(sessionOf("boss")), "Authorization", "x"), unauthenticated,
	},
	"a session of another site's page": {
		"DELETE", proxyA, "", withSession(sessionOf("boss"), "Sec-Fetch-Site", "cross-site"), forbidden,
	},
	"a session of another origin": {"DELETE", proxyA, "", withSession(sessionOf("boss"), "Origin", "null"), forbidden},

	"a query token elsewhere":        queryToken("/v1/providers?", "crawler", unauthenticated),
	"a query token near discovery":   queryToken("/v1/discovery2?", "crawler", unauthenticated),
	"a query token nobody has":       queryToken("/v1/discovery?", "nobody", unauthenticated),
	"a query token that may read":    queryToken("/v1/discovery?", "viewer", forbidden),
	"a query token that may all":     queryToken("/v1/discovery/pick?", "boss", forbidden),
	"a query token in capitals":      {"GET", "/v1/discovery?Token=" + secretOf("crawler"), "", nil, unauthenticated},
	"a query token that is empty":    {"GET", "/v1/discovery?token=", "", nil, unauthenticated},
	"a query token and a second one": queryToken("/v1/discovery?token="+secretOf("crawler")+"&", "crawler", duplicateToken),
	"a query token that is sent":     {"POST", "/v1/discovery", "token=" + secretOf("crawler"), nil, unauthenticated},

	"a token in capitals, beside a good one": {
		"GET", "/v1/discovery?TOKEN=" + secretOf("crawler"), "", authHeader("crawler"), unknown("TOKEN", "(hidden)"),
	},
	"a crawler that reads":          {"GET", proxyA, "", authHeader("crawler"), forbidden},
	"a crawler that lists":          {"GET", "/v1/proxies", "", authHeader("crawler"), forbidden},
	"a viewer that writes":          {"PUT", proxyA, gcpBody, authHeader("viewer"), forbidden},
	"a viewer that writes nonsense": {"PUT", proxyA, "{", authHeader("viewer"), forbidden},
	"an editor that leaves something": {
		"DELETE", proxyA + "?skipCleanup=true&reason=x", "", authHeader("editor"), apiError{403, "forbidden", "skipCleanup", "true"},
	},
	"another namespace":            {"GET", proxyA, "", authHeader("crawl-only"), wrongNamespace},
	"another namespace, to delete": {"DELETE", proxyA, "", authHeader("crawl-only"), wrongNamespace},
	"another namespace, to list":   {"GET", "/v1/namespaces/default/proxies", "", authHeader("crawl-only"), wrongNamespace},
	"another namespace, encoded":   {"GET", "/v1/namespaces/%64efault/proxies/a", "", authHeader("crawl-only"), encoded},
	"other labels":                 {"GET", proxyA, "", authHeader("gold-only"), apiError{404, "not-found", "metadata.name", "a"}},
	"other labels, to hold": {
		"POST", proxyA + "/hold", "{}", authHeader("gold-only"), apiError{404, "not-found", "metadata.name", "a"},
	},
	"other labels, to make": {
		"PUT", "/v1/namespaces/default/proxies/new", minimalBody, authHeader("gold-only"),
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
