//go:build tools

package alerts_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// These tests play one story at each scrape interval that the manual allows.

const (
	// step is the resolution of a story. The first scrape comes one step after the first evaluation, because a real
	// Prometheus does not evaluate at the moment of a scrape either.
	step = 15 * time.Second
	// incident is when a story's trouble begins. Each interval has a scrape then.
	incident = 24*time.Minute + step
	storyEnd = 62 * time.Minute
)

// moment is the state of the fleet at one time of a story.
type moment struct {
	now           time.Duration
	isUnreachable bool
	isFaulty      bool
	faultTime     time.Duration // in total so far
}

// symptom is a series that an alert reads. Its value is "" while the process does not export it.
type symptom struct {
	series string
	value  func(moment) string
}

func gauge(series, healthy, faulty string) symptom {
	return symptom{series, func(m moment) string {
		if m.isFaulty {
			return faulty
		}
		return healthy
	}}
}

// faultCounter counts the seconds of the fault. It starts at 1, from a failure long ago.
func faultCounter(series string) symptom {
	return symptom{series, func(m moment) string { return seconds(m.faultTime + time.Second) }}
}

func seconds(d time.Duration) string { return strconv.Itoa(int(d.Seconds())) }

// symptoms returns the series of each alert. The names lack the prefix "Egressfleet".
func symptoms() map[string][]symptom {
	clock := func(m moment) string { return seconds(m.now) }
	lastSuccess := func(m moment) string {
		if m.isFaulty {
			return seconds(m.now - m.faultTime)
		}
		return seconds(m.now)
	}
	return map[string][]symptom{
		"NoWorkers": {
			gauge(`temporal_num_pollers{task_queue="egressfleet", poller_type="workflow_task"}`, "2", "0"),
		},
		"WorkflowTaskFailures": {faultCounter(`temporal_workflow_task_execution_failed_total{task_queue="egressfleet"}`)},
		"GCRefused":            {gauge(`egressfleet_gc_refused`, "0", "1"), {`egressfleet_gc_timestamp_seconds`, clock}},
		"BreakerOpen": {
			gauge(`egressfleet_health_breaker_open`, "0", "1"),
			{`egressfleet_health_timestamp_seconds`, clock},
		},
		"HealthTargetDown": {faultCounter(`egressfleet_health_target_failures_total`)},
		"StuckDeleting":    {gauge(`egressfleet_proxies_stuck_deleting`, "0", "1")},
		"QuotaExceeded":    {gauge(`egressfleet_proxies{reason="QuotaExceeded"}`, "", "1")},
		"TargetDown": {
			gauge(`egressfleet_provider_target_up`, "1", "0"),
			{`egressfleet_provider_check_timestamp_seconds`, clock},
		},
		"SnapshotStale": {gauge(`egressfleet_discovery_snapshot_age_seconds`, "1", "Inf")}, // as it is at a start
		"ScheduleNotRun": {
			{`egressfleet_schedule_last_success_timestamp_seconds`, lastSuccess},
			gauge(`egressfleet_schedule_interval_seconds`, "10", "10"),
		},
		"OpenProxy":        {gauge(`egressfleet_proxies_open`, "0", "1")},
		"GatewayViewStale": {gauge(`egressfleet_gateway_view_stale`, "0", "1")},
		"GatewayFailing": {
			faultCounter(`egressfleet_gateway_requests_total{result="no_upstream"}`),
			{`egressfleet_gateway_requests_total{result="ok"}`, clock},
		},
		"GatewayListNotLoading": {gauge(`egressfleet_gateway_list_error`, "0", "1")},
		"GatewayBudgetLow":      {gauge(`egressfleet_gateway_budget_state{state="warning"}`, "0", "1")},
		"GatewayBudgetSpent":    {gauge(`egressfleet_gateway_budget_state{state="spent"}`, "0", "1")},
		"GatewayBudgetUnknown":  {gauge(`egressfleet_gateway_budget_state{state="unknown"}`, "0", "1")},
		"GatewayBudgetError":    {gauge(`egressfleet_gateway_budget_error{instance="other"}`, "0", "1")},
		"PoolStalled":           {gauge(`egressfleet_pool_phase{phase="Stalled"}`, "", "1")},
		"PoolUnavailable":       {gauge(`egressfleet_pool_unavailable`, "0", "1")},
		"PoolMembersStranded":   {gauge(`egressfleet_pool_replicas{state="stranded"}`, "0", "1")},
		"PoolMaxAgeExceeded":    {gauge(`egressfleet_pool_max_age_exceeded`, "0", "1")},
		"CertificateExpiring":   {gauge(`egressfleet_proxies_certificate_expiry_timestamp_seconds`, "9000000", "9000")},
		"PoolMissing":           {gauge(`egressfleet_pool_missing_members`, "", "1")},
		"CriticalProblem":       {gauge(`egressfleet_problems{kind="SiteFailing", severity="critical"}`, "", "1")},
		"LastingWarning":        {gauge(`egressfleet_problems{kind="ProxyFailing", severity="warning"}`, "", "1")},
		"ProblemsUnknown":       {gauge(`egressfleet_problems_stale`, "0", "1")},
	}
}

// needsOneScrape reports whether an alert is about a fact that is worth knowing even if only one scrape has seen it.
func needsOneScrape(alert string) bool {
	return slices.Contains([]string{
		"WorkflowTaskFailures", "OpenProxy", "GatewayBudgetLow", "GatewayBudgetSpent", "CertificateExpiring",
	}, alert)
}

// story begins at the incident. The process is first unreachable, and then has every fault at once.
type story struct{ unreachable, faulty time.Duration }

func (s story) at(now time.Duration) moment {
	sinceIncident := now - incident
	sinceFault := sinceIncident - s.unreachable
	return moment{
		now:           now,
		isUnreachable: sinceIncident >= 0 && sinceFault < 0,
		isFaulty:      sinceFault >= 0 && sinceFault < s.faulty,
		faultTime:     min(max(sinceFault, 0), s.faulty),
	}
}

// scraped returns a series as Prometheus stores it, in promtool's notation.
func (s story) scraped(interval time.Duration, value func(moment) string) string {
	var samples []string
	for now := time.Duration(0); now <= storyEnd; now += step {
		m := s.at(now)
		switch {
		case (now-step)%interval != 0:
			samples = append(samples, "_")
		case m.isUnreachable || value(m) == "":
			samples = append(samples, "stale")
		default:
			samples = append(samples, value(m))
		}
	}
	return strings.Join(samples, " ")
}

// requireAlerts checks that a query at the end of the story returns the wanted alerts, at every interval. The alerts
// for which isSpared is true see the story without its fault.
func (s story) requireAlerts(t *testing.T, isSpared func(alert string) bool, query string, want []string) {
	t.Helper()
	rulesPath, err := filepath.Abs(rulesFile)
	require.NoError(t, err)
	var samples []string
	for _, alert := range want {
		samples = append(samples, fmt.Sprintf(`{labels: '{alertname="%s"}', value: 1}`, alert))
	}

	// These are the defaults of the Prometheus operator and of Prometheus.
	for _, evaluation := range []time.Duration{30 * time.Second, time.Minute} {
		var cases strings.Builder
		fmt.Fprintf(&cases, "rule_files: [%q]\nevaluation_interval: %s\ntests:\n", rulesPath, evaluation)
		for _, scrape := range []time.Duration{step, 30 * time.Second, time.Minute, 90 * time.Second, 2 * time.Minute} {
			fmt.Fprintf(&cases, "  - interval: %s\n    input_series:\n", step)
			for alert, ofAlert := range symptoms() {
				seen := s
				if isSpared(alert) {
					seen.faulty = 0
				}
				for _, sym := range ofAlert {
					fmt.Fprintf(&cases, "      - {series: '%s', values: %s}\n", sym.series, seen.scraped(scrape, sym.value))
				}
			}
			// promtool names a failed case only by its query.
			expr := fmt.Sprintf("group by (alertname) (%s) # scrapes every %s", query, scrape)
			fmt.Fprintf(&cases, "    promql_expr_test: [{expr: %q, eval_time: %s, exp_samples: [%s]}]\n",
				expr, storyEnd, strings.Join(samples, ", "))
		}

		file := filepath.Join(t.TempDir(), "cases.yaml")
		require.NoError(t, os.WriteFile(file, []byte(cases.String()), 0o600))
		out, err := promtool(t, "test", "rules", file)
		require.NoError(t, err, "evaluation every %s: %s", evaluation, out)
	}
}

func TestRules_FireSteadilyAtEveryScrapeInterval(t *testing.T) {
	t.Parallel()
	var all, covered []string
	for _, r := range alerts(t) {
		all = append(all, r.Alert)
	}
	for alert := range symptoms() {
		covered = append(covered, "Egressfleet"+alert)
	}
	require.ElementsMatch(t, all, covered, "each alert needs its symptoms")

	// An alert that has lapsed is pending before it fires again.
	const steady = `ALERTS{alertstate="firing"} unless on (alertname) last_over_time(ALERTS{alertstate="pending"}[5m])`
	story{faulty: storyEnd}.requireAlerts(t, func(string) bool { return false }, steady, all)
}

func TestRules_IgnoreShortTroubleAtEveryScrapeInterval(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]story{
		"blip":    {faulty: 20 * time.Second},
		"restart": {unreachable: 105 * time.Second, faulty: 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// The window leaves out the start, when the failures of long ago are new to Prometheus.
			s.requireAlerts(t, needsOneScrape, `last_over_time(ALERTS{alertstate="firing"}[44m])`, nil)
		})
	}
}
