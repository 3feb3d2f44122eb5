//go:build tools

package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/testcache"
)

const openAPIBaseline = "testdata/openapi.yaml"

// oasdiff compares a document with the baseline. oasdiff-levels.txt overrides the
// defaults that would allow a removal or refuse an addition. oasdiff-accepted.txt lists single changes that
// no existing setup can see, with the reason.
func oasdiff(t *testing.T, document string) (string, error) {
	t.Helper()
	testcache.Depend("../..")
	out, err := exec.CommandContext(t.Context(), "../../bin/oasdiff", "breaking", openAPIBaseline, document,
		"--fail-on", "WARN", "--severity-levels", "oasdiff-levels.txt", "--warn-ignore", "oasdiff-accepted.txt",
	).CombinedOutput()
	return string(out), err
}

func TestCompat_OpenAPI(t *testing.T) {
	t.Parallel()
	out, err := oasdiff(t, "../../api/openapi.yaml")
	require.NoError(t, err, "%s\n%s", out, advice)
}

func TestCompat_OpenAPIRules(t *testing.T) {
	t.Parallel()
	status := func(d *openapi3.T) openapi3.Schemas { return d.Components.Schemas["ProxyStatus"].Value.Properties }
	for _, c := range []struct {
		name string
		edit func(*openapi3.T)
		rule string // empty if the edit is compatible
	}{
		{"new field", func(d *openapi3.T) { status(d)["extra"] = openapi3.NewStringSchema().NewRef() }, ""},
		{"new enum value", func(d *openapi3.T) {
			phase := status(d)["phase"].Value
			phase.Enum = append(phase.Enum, "Extra")
		}, ""},
		{"removed field", func(d *openapi3.T) { delete(status(d), "ip") }, "response-optional-property-removed"},
		{"removed route", func(d *openapi3.T) { d.Paths.Delete("/v1/discovery") }, "api-path-removed"},
		{"removed parameter", func(d *openapi3.T) {
			d.Paths.Value("/v1/discovery").Get.Parameters = nil
		}, "request-parameter-removed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			doc, err := openapi3.NewLoader().LoadFromFile(openAPIBaseline)
			require.NoError(t, err)
			c.edit(doc)
			text, err := doc.MarshalJSON()
			require.NoError(t, err)
			file := filepath.Join(t.TempDir(), "openapi.json")
			require.NoError(t, os.WriteFile(file, text, 0o600))
			out, err := oasdiff(t, file)
			require.Equal(t, c.rule == "", err == nil, out)
			require.Contains(t, out, c.rule)
		})
	}
}
