package server_test

import (
	"encoding/json"
	"maps"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
)

// apiError is the comparable part of a problem document.
type apiError struct {
	status int
	kind   string
	field  string
	value  string
}

type badRequest struct {
	method, target, body string
	headers              []string
	want                 apiError
}

func invalid(field, value string) apiError   { return apiError{422, "invalid-field", field, value} }
func unknown(field, value string) apiError   { return apiError{400, "unknown-field", field, value} }
func wrongType(field, value string) apiError { return apiError{400, "wrong-type", field, value} }
func duplicate(field, value string) apiError { return apiError{400, "duplicate-field", field, value} }

func media(field, value string) apiError {
	return apiError{415, "unsupported-media-type", field, value}
}

func noMethod(value string) apiError { return apiError{405, "method-not-allowed", "method", value} }

func put(body string, want apiError, headers ...string) badRequest {
	return badRequest{"PUT", proxyA, body, headers, want}
}

func spec(fields string, want apiError) badRequest {
	return put(`{"spec": {"provider": "gcp", "port": 3128, `+fields+`}}`, want)
}

func port(value string, want apiError) badRequest {
	return put(`{"spec": {"provider": "gcp", "port": `+value+`}}`, want)
}

func labels(pair string, want apiError) badRequest {
	return put(`{"metadata": {"labels": {`+pair+`}}, "spec": {"provider": "gcp", "port": 3128}}`, want)
}

// post sends an action to an existing proxy.
func post(verb, body string, want apiError, headers ...string) badRequest {
	return badRequest{"POST", proxyA + "/" + verb, body, headers, want}
}

func remove(query string, want apiError) badRequest {
	return badRequest{"DELETE", proxyA + "?" + query, "", nil, want}
}

func missing(field, value string) apiError { return apiError{400, "missing-parameter", field, value} }

func withType(contentType string) badRequest {
	return put(minimalBody, media("Content-Type", contentType), "Content-Type", contentType)
}

func withName(name string, want apiError) badRequest {
	return badRequest{"PUT", "/v1/namespaces/default/proxies/" + name, minimalBody, nil, want}
}

const hidden = "(hidden)"

var (
	malformed = apiError{400, "malformed-request", "", ""}
	noRoute   = apiError{404, "no-such-route", "", ""}
	long      = strings.Repeat("x", 300)
	cut80     = strings.Repeat("x", 80) + "…"
)

func TestBadRequests_NameFieldAndValue(t *testing.T) {
	t.Parallel()
	all := map[string]badRequest{}
	for _, table := range []map[string]badRequest{
		badRoutes, badNames, badBodies, badFields, badValues, badLabels, badParameters, badActions, badDeletes,
		badDiscovery, badLists, badPreconditions,
	} {
		maps.Copy(all, table)
	}
	for name, bad := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFixture(sampleProxies()...)
			s.server.Refresh(t.Context())
			resp := s.do(t, bad.method, bad.target, bad.body, bad.headers...)
			require.Equal(t, bad.want, parseError(t, resp))
			require.Empty(t, s.fleet.ids, "the fleet must not be called")
			require.Empty(t, s.fleet.reasons, "the fleet must not be called")
			require.Empty(t, s.fleet.actions, "the fleet must not be called")
		})
	}
}

func TestBadBodies_SayWhatToCorrect(t *testing.T) {
	t.Parallel()
	const wrongSurge = `; use a whole number, or a percentage such as "25%"`
	for _, tt := range []struct{ body, want string }{
		{" \n", "the body is empty"},
		{`{"spec": `, "the body ends unexpectedly"},
		{"{\n\t\"status\": \"ü\" ü}", "the body is not JSON at line 2, column 16"},
		{"{}\n {}", "the body is not JSON at line 2, column 2"},
		{"\uFEFF{}", "the body begins with a byte order mark; save it as UTF-8 without one"},
		{"{\"kind\": \"ü\xc3\"}", "the body is not JSON at line 1, column 12"},
		{`null`, "body is null; use an object"},
		{`{"spec": {"replicas": null}}`, "spec.replicas is null; use a whole number"},
		{`{"spec": {"replicas": "3"}}`, "spec.replicas is a string; use a whole number"},
		{`{"spec": {"replicas": 3.0}}`, "spec.replicas has a fraction or an exponent; use a whole number"},
		{`{"spec": {"replicas": 99999999999999999999}}`, "spec.replicas is out of range"},
		{`{"spec": {"spread": {}}}`, "spec.spread is an object; use an array"},
		{`{"spec": {"spread": [null]}}`, "spec.spread[0] is null; use an object"},
		{`{"spec": {"spread": [{}, null]}}`, "spec.spread[1] is null; use an object"},
		{`{"spec": {"spread": [{}, {"standby": 1}]}}`, "spec.spread[1].standby is a number; use true or false"},
		{`{"spec": {"spread": [{"max": 1, "max": 2}]}}`, "spec.spread[0].max appears more than once"},
		{`{"spec": {"rotation": {"maxAge": null}}}`, "spec.rotation.maxAge is null; use a string"},
		{`{"spec": {"rotation": {"maxAge": 60}}}`, "spec.rotation.maxAge is a number; use a string"},
		{`{"spec": {"rollout": {"maxSurge": null}}}`, "spec.rollout.maxSurge is null" + wrongSurge},
		{`{"spec": {"rollout": {"maxSurge": [1]}}}`, "spec.rollout.maxSurge is an array" + wrongSurge},
		{`{"spec": {"template": {"spec": {"tls": null}}}}`, "spec.template.spec.tls is null; use an object"},
		{`{"metadata": {"labels": {"tier": null}}}`, "metadata.labels.tier is null; use a string"},
		{`{"metadata": {"labels": {"7": true}}}`, "metadata.labels.7 is true; use a string"},
		{`{"spec": {"rotation": {"maxage": "1h"}}}`, "spec.rotation.maxage is not a known field; use one of maxAge, maxBans"},
		{`{"spec": {"rotation": {"123456": 1}}}`, "spec.rotation.(hidden) is not a known field; use one of maxAge, maxBans"},
	} {
		var document openapi.Problem
		resp := newFixture().do(t, "PUT", shopPath, tt.body)
		require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &document))
		assert.Equal(t, tt.want, document.Detail, tt.body)
	}
}

func TestPut_IgnoresAnyValueOfTheServersFields(t *testing.T) {
	t.Parallel()
	resp := newFixture().do(t, "PUT", proxyA, `{"status": {"new": [null, 1e999]},
		"metadata": {"uid": null, "generation": "x", "createdAt": 1, "pool": {}}, "spec": {"provider": "gcp", "port": 1}}`)
	require.Less(t, resp.Code, 300, resp.Body)
}

// parseError checks that a response is a complete problem document and summarises it.
func parseError(t *testing.T, resp *httptest.ResponseRecorder) apiError {
	t.Helper()
	require.Equal(t, "application/problem+json", resp.Header().Get("Content-Type"), resp.Body)
	var document openapi.Problem
	decoder := json.NewDecoder(resp.Body)
	decoder.DisallowUnknownFields()
	require.NoError(t, decoder.Decode(&document))
	require.Equal(t, resp.Code, document.Status)
	require.NotEmpty(t, document.Title)
	require.NotEmpty(t, document.Detail)
	kind, known := strings.CutPrefix(document.Type, "urn:egressfleet:problem:")
	require.True(t, known, document.Type)
	got := apiError{resp.Code, kind, document.Field, ""}
	if document.Value != nil {
		got.value = *document.Value
		require.Contains(t, document.Detail, document.Field)
	}
	require.Equal(t, document.Field != "", document.Value != nil)
	return got
}
