package fleetsweeps

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/health"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

var (
	epoch   = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	healthy = true
)

func at(seconds int) time.Time { return epoch.Add(time.Duration(seconds) * time.Second) }

func timelineEvent(seconds int, reason string) v1.Event {
	return v1.Event{At: at(seconds), Reason: reason}
}

func runningProxy(name, id string, timeline ...v1.Event) proxyRecord {
	l := proxyRecord{Name: name, UID: "u-" + name, Timeline: timeline}
	l.Proxy.Status = v1.ProxyStatus{Phase: v1.PhaseRunning, Healthy: &healthy, ProviderID: id}
	return l
}

// validObservations describes a correct run: a was lost and recreated, b refused requests and
// was replaced, c was terminated, and d was untouched.
func validObservations() observations {
	return observations{
		Bounds: limits{Drift: 10 * time.Second, Health: 7 * time.Second, Orphan: time.Minute}, End: at(200),
		Proxies: []proxyRecord{
			runningProxy("a", "mem/a", timelineEvent(12, v1.ReasonInstanceLost)),
			runningProxy("b", "mem/b", timelineEvent(53, v1.ReasonRefused), timelineEvent(66, reasonReplace)),
			{Name: "c", UID: "u-c", Terminated: at(20)},
			runningProxy("d", "mem/d"),
		},
		Log: []event{
			{at(1), created, "u-a", "1"},
			{at(1), created, "u-b", "2"},
			{at(1), created, "u-c", "3"},
			{at(1), created, "u-d", "4"},
			{at(10), lost, "u-a", "1"},
			{at(17), created, "u-a", "5"},
			{at(40), deleted, "u-c", "3"},
			{at(67), deleted, "u-b", "2"},
			{at(68), created, "u-b", "6"},
		},
		Instances:  []providers.Instance{{ID: "mem/a", UID: "u-a"}, {ID: "mem/b", UID: "u-b"}, {ID: "mem/d", UID: "u-d"}},
		Refusals:   []refusal{{UID: "u-b", IP: "2", span: span{From: at(50)}}},
		TargetDown: span{at(20), at(45)}, ProviderOutage: span{at(100), at(112)}, MassFailure: span{at(120), at(140)},
		Rounds: []round{{At: at(130), Overdue: 3, Summary: health.Summary{Breaker: true}}},
	}
}

func TestEvaluate_PassesValidRun(t *testing.T) {
	t.Parallel()
	res := evaluate(validObservations())
	require.Empty(t, res.Violations)
	require.True(t, res.passed())
	require.Equal(t, 2*time.Second, res.DriftP95)
	require.Equal(t, 3*time.Second, res.HealthP95)
}

func TestEvaluate_CountsViolations(t *testing.T) {
	t.Parallel()
	d := func(o *observations) *proxyRecord { return &o.Proxies[3] }
	for name, c := range map[string]struct {
		mutate  func(*observations)
		want    result // without Violations
		message string
	}{
		"instance of an active proxy deleted": {
			func(o *observations) {
				o.Log = append(o.Log, event{at(80), deleted, "u-d", "4"})
				o.Instances = o.Instances[:2]
			},
			result{FalseDeletes: 1},
			"false delete: 4 of d",
		},
		"a replacement deletes twice": {
			func(o *observations) { o.Log = append(o.Log, event{at(80), deleted, "u-b", "6"}) },
			result{FalseDeletes: 1},
			"false delete: 6 of b",
		},
		"instance deleted before the replace request": {
			func(o *observations) { o.Log[7].At = at(65) },
			result{FalseDeletes: 1},
			"false delete: 2 of b",
		},
		"an instance is deleted before its workflow is terminated": {
			func(o *observations) { o.Log[6].At = at(19) },
			result{FalseDeletes: 1},
			"false delete: 3 of c",
		},
		"working proxy replaced": {
			func(o *observations) {
				d(o).Timeline = append(d(o).Timeline, timelineEvent(80, reasonReplace))
				o.Log = append(o.Log, event{at(81), deleted, "u-d", "4"}, event{at(82), created, "u-d", "7"})
			},
			result{FalseReplacements: 1},
			"of d, which was working",
		},
		"replacement replaced again": {
			func(o *observations) {
				o.Proxies[1].Timeline = append(o.Proxies[1].Timeline, timelineEvent(70, reasonReplace))
			},
			result{FalseReplacements: 1},
			"of b, which was working",
		},
		"recovered proxy replaced": {
			func(o *observations) { o.Refusals[0].To = at(60) },
			result{FalseReplacements: 1},
			"of b, which was working",
		},
		"replaced before refusing": {
			func(o *observations) {
				o.Proxies[1].Timeline = []v1.Event{timelineEvent(48, reasonReplace), timelineEvent(53, v1.ReasonRefused)}
			},
			result{FalseReplacements: 1},
			"of b, which was working",
		},
		"replaced during the target outage": {
			func(o *observations) { o.TargetDown.To = at(70) },
			result{FalseReplacements: 1},
			"of b while the target was down",
		},
		"replaced just after the target outage started": {
			func(o *observations) { o.TargetDown = span{at(65), at(70)} }, result{}, "",
		},
		"replaced during the mass failure": {
			func(o *observations) { o.MassFailure.From = at(60) },
			result{FalseReplacements: 1},
			"of b while most proxies failed",
		},
		"a round replaces although its breaker is open": {
			func(o *observations) { o.Rounds[0].Replaced = 1 },
			result{FalseReplacements: 1},
			"whose breaker was open",
		},
		"extra instance": {
			func(o *observations) { o.Log = append(o.Log, event{at(80), created, "u-d", "7"}) },
			result{FalseReplacements: 1},
			"d created an extra instance",
		},
		"undetected loss": {
			func(o *observations) {
				o.Proxies[0].Timeline = nil
				o.Log = append(o.Log[:5:5], o.Log[6:]...)
			},
			result{Undetected: 1, DriftP95: 190 * time.Second},
			"undetected: loss of 1 of a",
		},
		"undetected loss near the end": {
			func(o *observations) {
				o.Proxies[0].Timeline = nil
				o.Log, o.End = append(o.Log[:5:5], o.Log[6:]...), at(14)
			},
			result{Undetected: 1, DriftP95: 4 * time.Second},
			"undetected: loss of 1 of a",
		},
		"loss evident only from the new instance": {
			func(o *observations) { o.Proxies[0].Timeline = nil }, result{DriftP95: 7 * time.Second}, "",
		},
		"loss detected late": {
			func(o *observations) { o.Proxies[0].Timeline[0].At, o.Log[5].At = at(21), at(22) },
			result{DriftP95: 11 * time.Second},
			"",
		},
		"undetected refusal": {
			func(o *observations) { o.Proxies[1].Timeline = o.Proxies[1].Timeline[1:] },
			result{Undetected: 1, HealthP95: 150 * time.Second},
			"undetected: b refuses",
		},
		"refusal detected late": {
			func(o *observations) { o.Proxies[1].Timeline[0].At = at(58) }, result{HealthP95: 8 * time.Second}, "",
		},
		"working proxy marked unhealthy during the target outage": {
			func(o *observations) { d(o).Timeline = []v1.Event{timelineEvent(30, v1.ReasonNoEgress)} },
			result{FalseUnhealthy: 1},
			"d was marked NoEgress",
		},
		"lost instance marked unreachable during the target outage": {
			func(o *observations) {
				o.Proxies[0].Timeline = append(o.Proxies[0].Timeline, timelineEvent(16, v1.ReasonUnreachable))
				o.TargetDown.From = at(11)
			}, result{}, "",
		},
		"the instance of a terminated workflow is left": {
			func(o *observations) {
				o.Log = append(o.Log[:6:6], o.Log[7:]...)
				o.Instances = append(o.Instances, providers.Instance{ID: "mem/c", UID: "u-c"})
			},
			result{OrphansLeft: 1},
			"orphan remains: mem/c",
		},
		"an orphan is deleted late because sweeps are slow": {
			func(o *observations) {
				o.Log[6].At, o.GCSweeps = at(180), []gcSweep{{At: at(30)}, {At: at(60)}, {At: at(120)}, {At: at(181)}}
			}, result{}, "",
		},
		"orphan survives three sweeps": {
			func(o *observations) {
				o.Log[6].At, o.GCSweeps = at(101), []gcSweep{{At: at(41)}, {At: at(61)}, {At: at(81)}}
			},
			result{OrphansLeft: 1},
			"deleted late: 3 of c survived 3 sweeps",
		},
		"active proxy with a second instance": {
			func(o *observations) { o.Instances = append(o.Instances, providers.Instance{ID: "mem/x", UID: "u-d"}) },
			result{OrphansLeft: 1},
			"orphan remains: mem/x",
		},
		"unhealthy at the end": {
			func(o *observations) { d(o).Proxy.Status.Healthy = nil },
			result{NotServing: 1},
			"not serving at the end: d",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := validObservations()
			c.mutate(&o)
			res := evaluate(o)
			report := strings.Join(res.Violations, "\n")
			require.Contains(t, report, c.message)
			res.Violations = nil
			if c.want.DriftP95 == 0 {
				c.want.DriftP95 = 2 * time.Second
			}
			if c.want.HealthP95 == 0 {
				c.want.HealthP95 = 3 * time.Second
			}
			require.Equal(t, c.want, res, report)
			require.Equal(t, c.message == "", res.passed())
		})
	}
}

func TestP95(t *testing.T) {
	t.Parallel()
	var all []time.Duration
	for i := range 100 {
		all = append([]time.Duration{time.Duration(i + 1)}, all...)
	}
	require.EqualValues(t, 95, p95(all))
	require.EqualValues(t, 10, p95([]time.Duration{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}), "the p95 of ten values is the maximum")
	require.Zero(t, p95(nil))
}

func TestReport_SummarisesAndRequiresCoverage(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	require.True(t, newReport(fullCoverage()).Print(&out), out.String())
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	require.Equal(t, "fleet: proxies=200 false_deletes=0 false_replacements=0 drift_p95=2s health_p95=3s orphans_left=0",
		lines[len(lines)-1])

	incomplete := fullCoverage()
	incomplete.FailedLists = 0
	require.False(t, newReport(incomplete).Print(&out), "a coverage gap fails the run")
	require.Contains(t, out.String(), "insufficient coverage: failed listings: 0, want at least 3")
	late := fullCoverage()
	late.Bounds.Health = 0
	require.True(t, newReport(late).Print(&out), "latency is only reported")
}
