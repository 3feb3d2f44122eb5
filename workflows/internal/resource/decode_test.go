package resource

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestMessage_NamesAnUnknownFieldAndStillDecodes(t *testing.T) {
	t.Parallel()
	for members, want := range map[string]string{
		`"SPEC": {"Replicas": null}`:                                 "",
		`"metadata": {"labels": {"any": "key"}}`:                     "",
		`"spek": "secret"`:                                           `did you mean "spec"?`,
		`"nothing": 1`:                                               "use one of kind, metadata, spec, status",
		`"Spec": {"spread": [{}, {"weigt": 1}]}`:                     `spec.spread[1]: "weigt"`,
		`"spec": {"template": {"spec": {"tls": {"nam": "secret"}}}}`: `spec.template.spec.tls: "nam"`,
		`"spec": {"hidden": 1}, "spec": {}`:                          `unknown field "hidden"`,
	} {
		var m message[v1.Pool]
		require.NoError(t, json.Unmarshal([]byte(`{"kind": "Pool", `+members+`}`), &m))
		require.Equal(t, "Pool", m.value.Kind)
		if want == "" {
			require.NoError(t, m.unknownField)
			continue
		}
		require.ErrorContains(t, m.unknownField, want)
		require.NotContains(t, m.unknownField.Error(), "secret")
	}
}
