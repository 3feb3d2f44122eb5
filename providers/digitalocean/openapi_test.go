package digitalocean_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

// description is specification/DigitalOcean-public.v2.yaml of github.com/digitalocean/openapi, bundled
// into one file. If there is one, every fixture in this package validates all of its requests and responses.
var description = &restfake.Description{Variable: "DIGITALOCEAN_OPENAPI", Correct: correct}

func correct(doc *openapi3.T) {
	for _, schema := range restfake.Schemas(doc) {
		// YAML 1.1 reads the Droplet's status off as false.
		if i := slices.Index(schema.Enum, any(false)); i >= 0 && schema.Type.Is("string") {
			schema.Enum[i] = "off"
		}
		// A part of an allOf that only adds a description is not meant to forbid null.
		for _, part := range restfake.Parts(schema)[1:] {
			part.Nullable = part.Nullable || part.Description != "" && part.Type == nil && len(part.Properties) == 0
		}
	}
}

func TestOpenAPI_CatchesWrongFields(t *testing.T) {
	t.Parallel()
	description.Require(t)
	var last dofake.Exchange
	cloud := dofake.New(t, dofake.Options{Token: "dummy", Observe: func(e dofake.Exchange) { last = e }})
	send := func(method, target, body string) dofake.Exchange {
		r := httptest.NewRequestWithContext(t.Context(), method, "/v2"+target, strings.NewReader(body))
		r.Header.Set("Authorization", "Bearer dummy")
		r.Header.Set("Content-Type", "application/json")
		cloud.Faults.ServeHTTP(httptest.NewRecorder(), r)
		return last
	}
	created := send(http.MethodPost, "/droplets", `{"name":"a","size":"s-1vcpu-1gb","image":101,"user_data":"x"}`)
	firewall := send(http.MethodPost, "/firewalls",
		`{"name":"fw","inbound_rules":[{"protocol":"tcp","ports":"1","sources":{"addresses":["192.0.2.1"]}}]}`)
	listed, missing := send(http.MethodGet, "/droplets", ""), send(http.MethodGet, "/tags/a", "")
	for _, e := range []dofake.Exchange{created, firewall, listed, missing} {
		require.NoError(t, description.Validate(t.Context(), e))
	}
	// The fake's catalogue and actions, which the conformance suite reads only in part.
	for _, target := range []string{"/sizes?per_page=1&page=2", "/regions", "/images/103", "/actions"} {
		e := send(http.MethodGet, target, "")
		require.Equal(t, http.StatusOK, e.Status, target)
		require.NoError(t, description.Validate(t.Context(), e), target)
	}
	for want, e := range map[string]dofake.Exchange{
		`"userdata" is unsupported`:        created.Replace(`"user_data"`, `"userdata"`),
		`"cidrs" is unsupported`:           firewall.Replace(`"addresses"`, `"cidrs"`),
		`/status": value is not`:           listed.Replace(`"new"`, `"booting"`),
		`"total" is missing`:               listed.Replace(`"total":1`, ``),
		`"reason" is unsupported`:          missing.Replace(`"message"`, `"reason"`),
		"label is not a parameter":         send(http.MethodGet, "/droplets?label=a", ""),
		`parameter "per_page" in query`:    send(http.MethodGet, "/droplets?per_page=201", ""),
		`parameter "tag_id" in path`:       send(http.MethodGet, "/tags/a.b", ""),
		"/v2/machines is not an operation": send(http.MethodGet, "/machines", ""),
	} {
		assert.ErrorContains(t, description.Validate(t.Context(), e), want)
	}
}
