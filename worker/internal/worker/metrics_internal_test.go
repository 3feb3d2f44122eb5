package worker

import (
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"

	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/openproxy"
	"github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/providers/decorators"
	"github.com/egressfleet/egressfleet/worker/internal/apirole"
	"github.com/egressfleet/egressfleet/worker/internal/problems"
	"github.com/egressfleet/egressfleet/worker/internal/providerset"
	"github.com/egressfleet/egressfleet/worker/internal/settingsfile"
	"github.com/egressfleet/egressfleet/worker/internal/temporalconn"
	"github.com/egressfleet/egressfleet/worker/internal/temporalrole"
)

//go:generate go test -count=1 -run ^TestMetricsReference_IsCurrent$ . -args -update

var update = flag.Bool("update", false, "write docs/reference/metrics.md")

const (
	metricsPage     = "../../../docs/reference/metrics.md"
	generatedMarker = "<!-- generated: make generate -->\n"
)

// labelValues documents the values of each label. An undocumented label fails the test, which
// guards against unbounded cardinality.
func labelValues() map[string]string {
	return map[string]string{
		"provider": "configured providers; for `egressfleet_proxies`, up to 50 from specs, then `(other)`; budgets: " +
			"also `static`, the list",
		"token": "names of the tokens in `gateway.budgets`, which has up to 200 entries",
		"per":   "`day`, `month`",
		"op":    "`create`, `get`, `delete`, `list`, `prepare`",
		"class": "`ok` and the four error classes",
		"phase": "phases of a Proxy or a Pool",
		"pool":  "`namespace/name` of up to 200 Pools; the rest are summed as `(other)`",
		"reason": "reasons of the Provisioned, Deleting and Stalled conditions; tunnels: `drain`, `shutdown`, " +
			"`ban`, `ejection`, `age`, `limit`",
		"rule":  "`deny`, `sites`, `exits`, `robots`, `budget`",
		"sweep": "`orphan-gc`, `drift-sweep`",
		"kind": "GC: `listed`, `living`, `young`, `doubts`, `orphans`; feedback: `banned`, `captcha`, `timeout`, " +
			"`slow`, `rateLimited`, `denied`, `siteError`; problems: [their kinds](states.md#problems)",
		"severity": "`critical`, `warning`",
		"cause":    "`denied`, `rateLimited`, `siteError`, `exitError`, `notSent`, `canceled`",
		"schedule": "schedule IDs",
		"verdict":  "`hold`, `replace`",
		"why":      "`budget`, `disruption`, `floor`, `gone`, `pool`",
		"outcome":  "`passed`, `failed`, `undecided`",
		"target":   "checked targets, such as hosts or zones; health: the configured targets, as `host:port`",
		"resource": "quota names",
		"result": "reloads: `ok`, `failed`; gateway: `ok`, `bad_request`, `unauthorized`, `forbidden`, `limited`, " +
			"`no_upstream`, `upstream_error`, `target_error`, `canceled`, `challenged` (a 407 to a request without a login); " +
			"spares: `used`, `dead`, `unused`",
		"protocol":  "`connect`, `http`, `socks5`, `intercepted`",
		"direction": "`sent` by clients, `received` by clients",
		"state": "upstreams: `ready`, `ejected`; Pools: `desired`, `current`, `ready`, `updated`, `deleting`, " +
			"`stranded`; budgets: `ok`, `warning`, `spent`, `unknown`",
		"version":   "the egressfleet version",
		"goversion": "the Go version",
	}
}

// catalogue records registered collectors.
type catalogue struct {
	prometheus.Registerer
	all []prometheus.Collector
}

func (c *catalogue) MustRegister(all ...prometheus.Collector) { c.all = append(c.all, all...) }

var descPattern = regexp.MustCompile(
	`^Desc\{fqName: "([^"]*)", help: "([^"]*)", (?:unit: "[^"]*", )?` +
		`constLabels: \{(?:(\w+)="[^"]*")?\}, variableLabels: \{([^}]*)\}\}$`)

type metricInfo struct {
	name, kind, help string
	labels           []string
}

func (c *catalogue) metrics(t *testing.T) (all []metricInfo) {
	t.Helper()
	for _, collector := range c.all {
		descs := make(chan *prometheus.Desc, 100)
		collector.Describe(descs)
		close(descs)
		for desc := range descs {
			found := descPattern.FindStringSubmatch(desc.String())
			require.NotNil(t, found, desc.String())
			all = append(all, metricInfo{
				name: found[1], kind: kindOf(collector, found[1]), help: found[2],
				labels: strings.FieldsFunc(found[3]+","+found[4], func(r rune) bool { return r == ',' }),
			})
		}
	}
	return all
}

// rows returns the rows of the reference table, and the labels they use.
func (c *catalogue) rows(t *testing.T) (rows []string, labels map[string]bool) {
	t.Helper()
	labels = map[string]bool{}
	for _, m := range c.metrics(t) {
		for _, name := range m.labels {
			labels[name] = true
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s |\n", m.name, m.kind, strings.Join(m.labels, ", "), m.help))
	}
	slices.Sort(rows)
	return slices.Compact(rows), labels
}

func kindOf(c prometheus.Collector, name string) string {
	switch c.(type) {
	case *prometheus.HistogramVec, prometheus.Histogram:
		return "histogram"
	}
	if strings.HasSuffix(name, "_total") {
		return "counter"
	}
	return "gauge"
}

// registered returns all egressfleet collectors that a worker exports.
func registered(t *testing.T) *catalogue {
	t.Helper()
	c := &catalogue{}
	providerset.NewReloadMetrics(c)
	decorators.NewMetrics(c)
	gc.NewSweepMetrics(c)
	health.NewMetrics(c)
	temporalrole.CountTargetFailures(c)
	providercheck.NewMetrics(c)
	openproxy.NewMetrics(c)
	feedbackact.NewMetrics(c)
	temporalconn.NewLifecycleMetrics(c, client.MetricsNopHandler)
	log := slog.New(slog.DiscardHandler)
	view := fleetview.New(fleet.New(nil, "test"), fleetview.Options{
		Metrics: feedback.NewMetrics(c), Logger: log, Clock: fleetview.SystemClock{},
	})
	c.MustRegister(view)
	path := filepath.Join(t.TempDir(), "list.txt")
	require.NoError(t, os.WriteFile(path, []byte("127.0.0.1:1"), 0o600))
	list, err := proxylist.Open(path, proxylist.Options{})
	require.NoError(t, err)
	gateway.New(gateway.Options{
		View: view, Bans: view.Bans(), List: list, Logger: log, Metrics: c,
		Settings: gateway.Settings{Limits: gateway.DefaultLimits()},
	})
	settingsfile.NewGauges(c)
	c.MustRegister(new(problems.Metrics))
	c.MustRegister(apirole.NewScheduleMetrics(nil, nil))
	c.MustRegister(telemetry.NewBuildInfo())
	return c
}

func TestMetricsReference_IsCurrent(t *testing.T) {
	t.Parallel()
	rows, labels := registered(t).rows(t)
	table := "| Metric | Type | Labels | Description |\n|---|---|---|---|\n" + strings.Join(rows, "") +
		"\n| Label | Values |\n|---|---|\n"
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		bound := labelValues()[label]
		require.NotEmpty(t, bound, "add label %s to labelValues", label)
		table += "| `" + label + "` | " + bound + " |\n"
	}
	raw, err := os.ReadFile(metricsPage)
	require.NoError(t, err)
	prose, current, found := strings.Cut(string(raw), generatedMarker)
	require.True(t, found, "the page lacks the generated marker")
	if *update {
		require.NoError(t, os.WriteFile(metricsPage, []byte(prose+generatedMarker+table), 0o600))
		return
	}
	require.Equal(t, table, current, "`make generate` writes docs/reference/metrics.md")
}
