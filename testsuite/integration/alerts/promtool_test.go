//go:build tools

package alerts_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/egressfleet/egressfleet/api/fleet/status"
)

func promtool(t *testing.T, args ...string) (string, error) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput()
	return string(out), err
}

func TestRules_PassPromtool(t *testing.T) {
	t.Parallel()
	out, err := promtool(t, "check", "rules", "--lint-fatal", rulesFile)
	require.NoError(t, err, out)
	out, err = promtool(t, "test", "rules", casesFile)
	require.NoError(t, err, out)
}

// Only the problems are exported here, so an exception that merely trusts another rule to fire fails this test.
func TestRules_AlertOnEveryKindOfCriticalProblem(t *testing.T) {
	t.Parallel()
	rulesPath, err := filepath.Abs(rulesFile)
	require.NoError(t, err)
	var cases strings.Builder
	fmt.Fprintf(&cases, "rule_files: [%q]\ntests:", rulesPath)
	for _, kind := range append(status.Kinds(), "OfALaterRelease") {
		fmt.Fprintf(&cases, `
  - interval: 1m
    input_series:
      - {series: 'temporal_num_pollers{task_queue="egressfleet", poller_type="workflow_task"}', values: 1x6}
      - {series: 'egressfleet_problems{kind="%[1]s", severity="critical"}', values: 1x6}
    promql_expr_test:
      - expr: count by (kind) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 6m
        exp_samples: [{labels: '{kind="%[1]s"}', value: 1}]`, kind)
	}
	file := filepath.Join(t.TempDir(), "cases.yaml")
	require.NoError(t, os.WriteFile(file, []byte(cases.String()), 0o600))
	out, err := promtool(t, "test", "rules", file)
	require.NoError(t, err, out)
}

// The series ALERTS lacks an alert's value, so this test evaluates the expression itself.
func TestQuotaRule_CountsEachProxyOnce(t *testing.T) {
	t.Parallel()
	all := alerts(t)
	i := slices.IndexFunc(all, func(r rule) bool { return r.Alert == "EgressfleetQuotaExceeded" })
	require.GreaterOrEqual(t, i, 0)

	const labels = `provider="gcp", reason="QuotaExceeded"`
	inPhase := func(instance, phase string) string {
		return fmt.Sprintf(`egressfleet_proxies{%s, instance=%q, phase=%q}`, labels, instance, phase)
	}
	failing := func(instance string) string {
		return fmt.Sprintf(`egressfleet_proxies_failing{%s, instance=%q}`, labels, instance)
	}
	for name, tc := range map[string]struct {
		series map[string]int
		want   int
	}{
		"at once":             {map[string]int{inPhase("a", "Pending"): 2, failing("a"): 2}, 2},
		"at once and late":    {map[string]int{inPhase("a", "Pending"): 2, failing("a"): 3}, 3},
		"late, two replicas":  {map[string]int{failing("a"): 3, failing("b"): 3}, 3},
		"a delete":            {map[string]int{inPhase("a", "Deleting"): 1, failing("a"): 1}, 1},
		"0.8.0":               {map[string]int{inPhase("a", "Pending"): 2, inPhase("a", "Replacing"): 1}, 3},
		"0.8.0, two replicas": {map[string]int{inPhase("a", "Pending"): 2, inPhase("b", "Pending"): 2}, 2},
		"during an upgrade": {
			map[string]int{inPhase("old", "Pending"): 2, inPhase("new", "Pending"): 2, failing("new"): 3}, 3,
		},
	} {
		var cases strings.Builder
		cases.WriteString("tests:\n  - interval: 1m\n    input_series:\n")
		for series, value := range tc.series {
			fmt.Fprintf(&cases, "      - {series: '%s', values: '%d'}\n", series, value)
		}
		fmt.Fprintf(&cases, "    promql_expr_test: [{expr: %q, exp_samples: [{labels: '%s', value: %d}]}]\n",
			all[i].Expr, `{provider="gcp"}`, tc.want)

		file := filepath.Join(t.TempDir(), "cases.yaml")
		require.NoError(t, os.WriteFile(file, []byte(cases.String()), 0o600))
		out, err := promtool(t, "test", "rules", file)
		require.NoError(t, err, "%s: %s", name, out)
	}
}

const unmodified = "unmodified"

func TestRuleCases_CatchBrokenRules(t *testing.T) {
	t.Parallel()
	for n, r := range alerts(t) {
		for name, mutate := range map[string]func(*rule){
			unmodified:     func(*rule) {}, // control
			"never fires":  func(r *rule) { r.Expr = "vector(1) > 1" },
			"always fires": func(r *rule) { r.Expr = "(" + r.Expr + ") or on () vector(1)" },
			"no delay":     func(r *rule) { r.For = "0s" },
		} {
			t.Run(r.Alert+"/"+name, func(t *testing.T) {
				t.Parallel()
				var all rules
				readYAML(t, rulesFile, &all)
				mutate(&all.Groups[0].Rules[n])
				text, err := yaml.Marshal(all)
				require.NoError(t, err)
				dir := t.TempDir()
				require.NoError(t, os.WriteFile(filepath.Join(dir, "rules.yaml"), text, 0o600))
				require.NoError(t, os.WriteFile(filepath.Join(dir, "cases.yaml"), casesOf(t, r.Alert), 0o600))
				out, err := promtool(t, "test", "rules", filepath.Join(dir, "cases.yaml"))
				if name == unmodified {
					require.NoError(t, err, out)
					return
				}
				require.Error(t, err)
				require.Contains(t, out, r.Alert)
			})
		}
	}
}

// casesOf returns the cases that name an alert, for the file rules.yaml beside them. All cases would take seconds for
// each mutant.
func casesOf(t *testing.T, alert string) []byte {
	t.Helper()
	var file struct {
		RuleFiles []string          `json:"rule_files"`
		Interval  string            `json:"evaluation_interval,omitempty"`
		Tests     []json.RawMessage `json:"tests"`
	}
	readYAML(t, casesFile, &file)
	file.RuleFiles = []string{"rules.yaml"}
	file.Tests = slices.DeleteFunc(file.Tests, func(c json.RawMessage) bool { return !strings.Contains(string(c), alert) })
	text, err := yaml.Marshal(file)
	require.NoError(t, err)
	return text
}
