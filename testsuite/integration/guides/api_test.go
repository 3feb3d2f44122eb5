package guides_test

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/discovery"
)

const sampleTokens = "docs/samples/tokens.yaml"

func TestSamples_TokenFileIsValid(t *testing.T) {
	t.Parallel()
	_, err := access.Open(filepath.Join(root, sampleTokens), nil, nil)
	require.NoError(t, err)
	sample := read(t, sampleTokens)
	for _, scope := range access.Scopes() {
		require.Contains(t, sample, "scopes: ["+string(scope)+"]")
	}
}

var problemName = regexp.MustCompile("`[a-z-]+`")

func TestAPIReference_CoversOpenAPINames(t *testing.T) {
	t.Parallel()
	guide := read(t, "docs/reference/api.md")
	contract, err := openapi3.NewLoader().LoadFromFile(filepath.Join(root, "api", "openapi.yaml"))
	require.NoError(t, err)
	for path, item := range contract.Paths.Map() {
		for _, operation := range item.Operations() {
			for _, parameter := range operation.Parameters {
				require.Contains(t, guide, "`"+parameter.Value.Name+"`", "%s, parameter", path)
			}
			for status := range operation.Responses.Map() {
				if status >= "400" {
					require.Contains(t, guide, status, path)
				}
			}
		}
	}
	typ := contract.Components.Schemas["Problem"].Value.Properties["type"].Value
	kinds := problemName.FindAllString(typ.Description, -1)
	require.Greater(t, len(kinds), 15)
	for _, kind := range kinds {
		require.Contains(t, guide, kind)
	}
	for _, format := range discovery.Formats() {
		require.Contains(t, guide, "`"+string(format)+"`")
	}
	for _, scope := range access.Scopes() {
		require.Contains(t, guide, "`"+string(scope)+"`")
	}
}
