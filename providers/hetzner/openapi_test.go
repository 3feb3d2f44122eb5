package hetzner_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

// description is an OpenAPI document of the Hetzner Cloud API, such as openapi/hcloud.json of
// github.com/MaximilianKoestler/hcloud-openapi. If there is one, every fixture in this package
// validates all of its requests and responses.
var description = &restfake.Description{Variable: "HETZNER_OPENAPI", BasePath: "/v1", Correct: correct}

func validator(t *testing.T) func(hcloudfake.Exchange) { return description.Validator(t) }

func correct(doc *openapi3.T) {
	applyExceptions(doc.Components.Schemas)
	// The document writes 4xx, but OpenAPI requires 4XX.
	for _, item := range doc.Paths.Map() {
		for _, operation := range item.Operations() {
			for status, response := range operation.Responses.Map() {
				operation.Responses.Set(strings.ToUpper(status), response)
			}
		}
	}
}

// applyExceptions corrects the document where hcloud-go, which is Hetzner's own, is right.
func applyExceptions(schemas openapi3.Schemas) {
	// The API dropped this field on 2026-07-01, after the document was made. See the changelog of
	// hcloud-go v2.45.0.
	primaryIP := schemas["list_primary_ips_response"].Value.Properties["primary_ips"].Value.Items
	for _, schema := range []*openapi3.Schema{schemas["server"].Value, primaryIP.Value} {
		schema.Required = slices.DeleteFunc(schema.Required, func(field string) bool { return field == "datacenter" })
	}
	// The API added these fields after the document was made. See the schemas of hcloud-go v2.52.0.
	supported := schemas["server_type"].Value.Properties["locations"].Value.Items.Value
	supported.WithProperty("available", openapi3.NewBoolSchema()).WithProperty("recommended", openapi3.NewBoolSchema())
	schemas["image"].Value.Properties["deprecation"] = supported.Properties["deprecation"]
	// The type is string, but the description allows integer IDs, which are all that the SDK sends.
	keys := schemas["create_server_request"].Value.Properties["ssh_keys"].Value
	keys.Items = openapi3.NewOneOfSchema(openapi3.NewStringSchema(), openapi3.NewIntegerSchema()).NewRef()
}

func TestOpenAPI_CatchesWrongFields(t *testing.T) {
	t.Parallel()
	description.Require(t)
	var last hcloudfake.Exchange
	cloud := hcloudfake.New(t, hcloudfake.Options{Token: "dummy", Observe: func(e hcloudfake.Exchange) { last = e }})
	send := func(method, target, body string) hcloudfake.Exchange {
		r := httptest.NewRequestWithContext(t.Context(), method, "/v1"+target, strings.NewReader(body))
		r.Header.Set("Authorization", "Bearer dummy")
		r.Header.Set("Content-Type", "application/json")
		cloud.Faults.ServeHTTP(httptest.NewRecorder(), r)
		return last
	}
	const body = `{"name":"a","server_type":"cx23","image":"debian-12","user_data":"x"}`
	created, conflict := send(http.MethodPost, "/servers", body), send(http.MethodPost, "/servers", body)
	require.NoError(t, description.Validate(t.Context(), created))
	require.NoError(t, description.Validate(t.Context(), conflict))
	for want, e := range map[string]hcloudfake.Exchange{
		`"userdata" is unsupported`:        created.Replace(`"user_data"`, `"userdata"`),
		`/image": value must be a string`:  created.Replace(`"debian-12"`, `12`),
		`/server/status": value is not`:    created.Replace(`"initializing"`, `"booting"`),
		`"reason" is unsupported`:          conflict.Replace(`"code"`, `"reason"`),
		"selector is not a parameter":      send(http.MethodGet, "/servers?selector=a", ""),
		`parameter "sort" in query`:        send(http.MethodGet, "/servers?sort=age", ""),
		"/v1/machines is not an operation": send(http.MethodGet, "/machines", ""),
	} {
		assert.ErrorContains(t, description.Validate(t.Context(), e), want)
	}
}
