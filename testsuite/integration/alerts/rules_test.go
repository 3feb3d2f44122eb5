package alerts_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

const (
	root          = "../../.."
	rulesFile     = root + "/deploy/helm/egressfleet/rules.yaml"
	dashboardFile = root + "/deploy/helm/egressfleet/dashboard.json"
	casesFile     = "testdata/rules_test.yaml"
)

// rules is a Prometheus rule file.
type rules struct {
	Groups []struct {
		Name     string `json:"name"`
		Interval string `json:"interval,omitempty"`
		Rules    []rule `json:"rules"`
	} `json:"groups"`
}

type rule struct {
	Alert       string            `json:"alert"`
	Expr        string            `json:"expr"`
	For         string            `json:"for,omitempty"`
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
}

func readYAML(t *testing.T, file string, to any) {
	t.Helper()
	raw, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, yaml.UnmarshalStrict(raw, to))
}

func alerts(t *testing.T) []rule {
	t.Helper()
	var all rules
	readYAML(t, rulesFile, &all)
	require.Len(t, all.Groups, 1)
	require.NotEmpty(t, all.Groups[0].Rules)
	return all.Groups[0].Rules
}

func TestAlerts_HaveSeveritySummaryAndDelay(t *testing.T) {
	t.Parallel()
	for _, r := range alerts(t) {
		require.Contains(t, []string{"critical", "warning"}, r.Labels["severity"], r.Alert)
		require.NotEmpty(t, r.Annotations["summary"], r.Alert)
		require.NotEmpty(t, r.For, r.Alert)
	}
}

// promtoolCase is one test in a promtool unit test file.
type promtoolCase struct {
	Name     string           `json:"name"`
	Interval string           `json:"interval"`
	Series   []map[string]any `json:"input_series"`
	Tests    []struct {
		Expr     string           `json:"expr"`
		EvalTime string           `json:"eval_time"`
		Samples  []map[string]any `json:"exp_samples"`
	} `json:"promql_expr_test"`
}

func TestAlerts_HaveFiringAndInactiveCases(t *testing.T) {
	t.Parallel()
	var cases struct {
		Files    []string       `json:"rule_files"`
		Interval string         `json:"evaluation_interval"`
		Tests    []promtoolCase `json:"tests"`
	}
	readYAML(t, casesFile, &cases)
	require.Len(t, cases.Files, 1)
	require.Equal(t, filepath.Clean(rulesFile), filepath.Join("testdata", cases.Files[0]))
	fires, quiet := map[string]bool{}, map[string]bool{}
	alertName := regexp.MustCompile(`^ALERTS\{alertname="(\w+)"`)
	for _, c := range cases.Tests {
		for _, check := range c.Tests {
			alert := alertName.FindStringSubmatch(check.Expr)
			require.NotNil(t, alert, "%s: %s", c.Name, check.Expr)
			if len(check.Samples) > 0 {
				fires[alert[1]] = true
			} else if !strings.Contains(check.Expr, "alertstate") { // neither firing nor pending
				quiet[alert[1]] = true
			}
		}
	}
	for _, r := range alerts(t) {
		require.True(t, fires[r.Alert], "%s needs a case in which it fires", r.Alert)
		require.True(t, quiet[r.Alert], "%s needs a case in which it is inactive", r.Alert)
	}
}

// externalMetrics come from libraries or Prometheus. TestAlerts_FireAndResolve checks that they
// exist.
var externalMetrics = map[string]bool{
	"temporal_num_pollers":                                            true,
	"temporal_workflow_task_execution_failed_total":                   true,
	"temporal_request_failure_total":                                  true,
	"temporal_workflow_task_schedule_to_start_latency_seconds_bucket": true,
	"temporal_activity_schedule_to_start_latency_seconds_bucket":      true,
	"process_resident_memory_bytes":                                   true,
	"ALERTS":                                                          true,
}

var (
	metricName = regexp.MustCompile(`\b((egressfleet|temporal|process|go)_\w+|ALERTS)`)
	quoted     = regexp.MustCompile(`"[^"]*"`)
	metricRow  = regexp.MustCompile("(?m)^\\| `(egressfleet_\\w+)` \\| (\\w+) \\|")
)

// documentedMetrics returns the series names in the metrics reference.
func documentedMetrics(t *testing.T) map[string]bool {
	t.Helper()
	raw, err := os.ReadFile(root + "/docs/reference/metrics.md")
	require.NoError(t, err)
	names := map[string]bool{}
	for _, row := range metricRow.FindAllStringSubmatch(string(raw), -1) {
		names[row[1]] = true
		if row[2] == "histogram" {
			delete(names, row[1])
			names[row[1]+"_bucket"], names[row[1]+"_count"], names[row[1]+"_sum"] = true, true, true
		}
	}
	require.NotEmpty(t, names)
	return names
}

func TestQueries_UseDocumentedMetrics(t *testing.T) {
	t.Parallel()
	known := documentedMetrics(t)
	var exprs []string
	for _, r := range alerts(t) {
		exprs = append(exprs, r.Expr)
	}
	for _, q := range loadDashboard(t).queries() {
		exprs = append(exprs, q.Expr)
	}
	for _, expr := range exprs {
		names := metricName.FindAllString(quoted.ReplaceAllString(expr, `""`), -1)
		require.NotEmpty(t, names, expr)
		for _, name := range names {
			require.True(t, known[name] || externalMetrics[name], "%s is not in docs/reference/metrics.md: %s", name, expr)
		}
	}
}
