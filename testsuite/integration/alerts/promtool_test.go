//go:build tools

package alerts_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/egressfleet/egressfleet/internal/status"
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

const unmodified = "unmodified"

func TestRuleCases_CatchBrokenRules(t *testing.T) {
	t.Parallel()
	cases, err := os.ReadFile(casesFile)
	require.NoError(t, err)
	rulesRef := "../" + rulesFile // relative to testdata
	require.Contains(t, string(cases), rulesRef)
	for n, r := range alerts(t) {
		for name, mutate := range map[string]func(*rule){
			unmodified:     func(*rule) {}, // control
			"never fires":  func(r *rule) { r.Expr = "vector(1) > 1" },
			"always fires": func(r *rule) { r.Expr = "(" + r.Expr + ") or on () vector(1)" },
			"no delay":     func(r *rule) { r.For = "0s" },
		} {
			if name == unmodified && n > 0 { // the control is the same for every rule
				continue
			}
			t.Run(r.Alert+"/"+name, func(t *testing.T) {
				t.Parallel()
				var all rules
				readYAML(t, rulesFile, &all)
				mutate(&all.Groups[0].Rules[n])
				text, err := yaml.Marshal(all)
				require.NoError(t, err)
				dir := t.TempDir()
				require.NoError(t, os.WriteFile(filepath.Join(dir, "rules.yaml"), text, 0o600))
				require.NoError(t, os.WriteFile(filepath.Join(dir, "cases.yaml"),
					[]byte(strings.Replace(string(cases), rulesRef, "rules.yaml", 1)), 0o600))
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
