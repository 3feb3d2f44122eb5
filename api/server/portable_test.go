package server_test

import (
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"github.com/egressfleet/egressfleet/api"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Our own tools accept more than YAML 1.2 and OpenAPI 3.0 allow.
func TestOpenAPI_HasNoMergeKeyAndNoUntypedNullable(t *testing.T) {
	t.Parallel()
	var root yaml.Node
	require.NoError(t, yaml.Unmarshal(api.OpenAPI, &root))

	var check func(*yaml.Node)
	check = func(node *yaml.Node) {
		keys := map[string]bool{}
		for i, child := range node.Content {
			if node.Kind == yaml.MappingNode && i%2 == 0 {
				keys[child.Value] = true
			}
			check(child)
		}
		require.False(t, keys["<<"], "line %d", node.Line)
		require.False(t, keys["nullable"] && !keys["type"], "line %d", node.Line)
	}
	check(&root)
}

func TestOpenAPI_DurationPatternAgreesWithTheServer(t *testing.T) {
	t.Parallel()
	doc, err := openapi3.NewLoader().LoadFromData(api.OpenAPI)
	require.NoError(t, err)
	pattern := doc.Components.Schemas["Duration"].Value.Pattern

	parts := []string{"", "+", "0", "7", "7d", "1.5d", "d", "12h", ".5s", "3µs", "1w"}
	for _, first := range parts {
		for _, second := range parts {
			for _, third := range parts {
				text := first + second + third
				_, err := v1.ParseDuration(text)
				require.Equal(t, err == nil, matchesPattern(pattern, text), text)
			}
		}
	}
}
