package cli

import (
	"context"
	"encoding/json"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// hostile starts with a colour that the CLI itself uses.
const hostile = "\x1b[31mEVIL\x1b]0;title\a\r\b\x7f\u009b2J\u202e\u2028."

// poison appends hostile to every string under v, except names, which are validated.
func poison(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		if v.CanSet() && v.Type() == reflect.TypeFor[string]() {
			v.SetString(v.String() + hostile)
		}
	case reflect.Pointer:
		poison(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			poison(v.Index(i))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if v.Type() != reflect.TypeFor[v1.Metadata]() || field.Name == "UID" {
				poison(value)
			}
		}
	default:
	}
}

func hostileFleet() *fakeFleet {
	f := mixedFleet()
	f.timeline = []v1.Event{{At: noon}}
	f.proxies[0].Metadata.Labels = map[string]string{hostile: hostile}
	for _, part := range []any{f.proxies, f.pools, f.timeline} {
		poison(reflect.ValueOf(part))
	}
	c := &f.proxies[1].Status.Conditions[0] // explain quotes only the conditions it knows
	c.Type, c.Reason = v1.ConditionProvisioned, v1.ReasonQuotaExceeded
	return f
}

func TestOutput_EscapesUntrustedText(t *testing.T) {
	t.Parallel()
	ours := regexp.MustCompile(`\x1b\[(0m|1m|3[123]m|K|H|J|2J)`)
	gc, drift, check := gcResult(), driftResult(), checkResult()
	for _, result := range []any{&gc, &drift, &check} {
		poison(reflect.ValueOf(result))
	}
	for args, result := range map[string]any{
		"get -o wide": nil, "get -o json": nil, "get -o yaml": nil, "get --watch": nil, "get pools -o wide": nil,
		"describe runs": nil, "describe pool shop": nil, "explain waits": nil, "timeline runs": nil,
		"apply -f - --dry-run": nil, "get HOSTILE": nil, "get --HOSTILE": nil, "apply -f HOSTILE": nil,
		"__complete describe r": nil, "gc run": gc, "drift run": drift, "check run": check,
	} {
		synctest.Test(t, func(t *testing.T) {
			f := hostileFleet()
			f.Sweeps, f.proxies[0].Spec.Provider = &fakeSweeps{result: result}, "gcp"
			var out strings.Builder
			cmd := NewCommand(Streams{
				In: strings.NewReader("metadata: {name: runs}\nspec: {provider: gcp, port: 1}"), Out: &out, Err: &out,
				OutScreen: func() terminal.Screen { return terminal.Screen{Width: 1000, Colour: true} },
			}, fakeDeps(f))
			words := strings.Fields(args)
			words[len(words)-1] = strings.Replace(words[len(words)-1], "HOSTILE", hostile, 1)
			cmd.SetArgs(words)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second) // ends a watch
			defer cancel()
			ExitCode(&out, cmd.ExecuteContext(ctx))
			assert.Contains(t, out.String(), "EVIL", args)
			assert.NotContains(t, out.String(), "\x1b[31mEVIL", args)
			assert.NotRegexp(t, `[\x00-\x08\x0b-\x1f\x7f-\x9f\x{202e}\x{2028}]`, ours.ReplaceAllString(out.String(), ""), args)
		})
	}
}

func TestOutput_EscapingKeepsJSONAndYAMLValues(t *testing.T) {
	t.Parallel()
	for _, format := range []string{outputJSON, outputYAML} {
		for _, message := range []string{hostile, "a\u202eb", "a\u202e\nb\n", "a\u2028b", "a\u0085b"} {
			f := fleetOfThree()
			f.proxies[1].Status.Conditions[0].Message = message
			out, errOut, code := run(t.Context(), f, "", "get", "waits", "-o", format)
			require.Zero(t, code, errOut)
			var p v1.Proxy
			require.NoError(t, yaml.Unmarshal([]byte(out), &p))
			require.Equal(t, message, p.Status.Conditions[0].Message, format)
		}
	}
}

func TestMarshalYAML_KeepsTextForEveryReader(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"no", "y", "Off", "null", "~", "", "007", "0o7", "1_000", "1e3", "1:30", "2026-01-31", "<<", "-", "!gold", "a: b",
		" a", "a\n", "a \n b", "\n", "\ta\nb", "a\r\nb", "😀", "a\n\ufeffb", strings.Repeat("word  ", 40), hostile,
	} {
		want := map[string][]string{"key": {text}, text: {"value"}}
		printed, err := marshalYAML(want)
		require.NoError(t, err)

		var byKubectl, byApply map[string][]string
		asJSON, err := yaml.YAMLToJSON(printed) // reads YAML 1.1
		require.NoError(t, err, "%s", printed)
		require.NoError(t, json.Unmarshal(asJSON, &byKubectl), "%s", printed)
		assert.Equal(t, want, byKubectl)

		root, err := document.Format{Limit: 1 << 20}.One(printed)
		require.NoError(t, err, "%s", printed)
		require.NoError(t, root.Decode(&byApply), "%s", printed)
		assert.Equal(t, want, byApply)
	}
}
