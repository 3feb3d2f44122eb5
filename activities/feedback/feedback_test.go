package feedback_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	sdktest "go.temporal.io/sdk/testsuite"

	"github.com/egressfleet/egressfleet/activities/feedback"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/disruption"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

// stubFleet serves a fixed list of proxies and records requests.
type stubFleet struct {
	proxies map[string][]v1.Proxy
	calls   []string
	errs    map[string]error // by proxy name
}

var errReplaced = errors.New("another instance")

func (fleet *stubFleet) Proxies(_ context.Context, provider string) ([]v1.Proxy, error) {
	if fleet.proxies == nil {
		return nil, errors.New("unavailable")
	}
	return fleet.proxies[provider], nil
}

func (fleet *stubFleet) Hold(_ context.Context, a feedback.ReportedInstance, h v1.Hold, request string) (bool, error) {
	return fleet.record("hold", a, string(h.For)+" "+h.Reason, request)
}

func (fleet *stubFleet) Replace(_ context.Context, a feedback.ReportedInstance, reason, request string) (bool, error) {
	return fleet.record("replace", a, reason, request)
}

func (fleet *stubFleet) record(action string, a feedback.ReportedInstance, reason, request string) (bool, error) {
	fleet.calls = append(fleet.calls, strings.Join([]string{action, a.Name, reason, request}, "|"))
	if err := fleet.errs[a.Name]; !errors.Is(err, errReplaced) {
		return err == nil, err
	}
	return false, nil
}

func reported(provider, name string) feedback.ReportedInstance {
	return feedback.ReportedInstance{
		Provider: provider, Namespace: "default", Name: name, UID: "uid-" + name, CreatedAt: activitytest.CreatedAt,
	}
}

func TestLookAtPool_CountsUsableProxies(t *testing.T) {
	t.Parallel()
	healthy := false
	f := feedback.Activities{Fleet: &stubFleet{proxies: map[string][]v1.Proxy{"gcp": {
		activitytest.Proxy("a", nil), activitytest.Proxy("b", nil), activitytest.Proxy("left", nil),
		activitytest.Proxy("held", func(p *v1.Proxy) { p.Status.Held = true }),
		activitytest.Proxy("unhealthy", func(p *v1.Proxy) { p.Status.Healthy = &healthy }),
		activitytest.Proxy("new", func(p *v1.Proxy) { p.Status.Phase = v1.PhaseProvisioning }),
		activitytest.Proxy("going", func(p *v1.Proxy) { p.Status.Phase = v1.PhaseDeleting }),
		activitytest.Proxy("other", func(p *v1.Proxy) { p.Status.InstanceCreatedAt = activitytest.CreatedAt.Add(1) }),
	}}}}
	in := feedback.CapacityInput{Leaving: []string{"default/left"}}
	for _, name := range []string{"a", "left", "held", "unhealthy", "other", "missing"} {
		in.Instances = append(in.Instances, reported("gcp", name))
	}
	in.Instances = append(in.Instances, reported("empty", "x"))
	got, err := f.LookAtPool(t.Context(), in)
	require.NoError(t, err)
	require.Equal(t, feedback.Capacity{
		Providers: map[string]feedback.Counts{"gcp": {Total: 7, Usable: 3}, "empty": {}}, StillUsable: []string{"default/a"},
		Slots: map[string]int{"gcp": 0, "empty": 1},
	}, got)
	_, err = (&feedback.Activities{Fleet: &stubFleet{}}).LookAtPool(t.Context(), in)
	require.ErrorContains(t, err, "listing the proxies of provider gcp: unavailable")
}

func TestActOnFeedback_AppliesCountsAndAudits(t *testing.T) {
	t.Parallel()
	var suite sdktest.WorkflowTestSuite
	var log auditLogger
	suite.SetLogger(&log)
	env := suite.NewTestActivityEnvironment()
	registry := prometheus.NewRegistry()
	fleet := &stubFleet{errs: map[string]error{"gone": errReplaced, "stuck": errors.New("unavailable")}}
	f := &feedback.Activities{Fleet: fleet, Metrics: feedback.NewMetrics(registry)}
	env.RegisterActivity(f)
	decision := func(name, fn, refused string) feedback.Decision {
		return feedback.Decision{
			ReportedInstance: reported("gcp", name), Action: fn, Refused: refused, Reason: "why", For: "5m",
		}
	}
	in := feedback.ActInput{Request: "r", Decisions: []feedback.Decision{
		decision("stuck", "replace", ""), decision("a", "replace", ""), decision("b", "hold", ""),
		decision("gone", "replace", ""), decision("c", "hold", feedback.RefusedFloor),
		decision("d", "replace", feedback.RefusedBudget),
	}}
	value, err := env.ExecuteActivity(f.ActOnFeedback, in)
	require.NoError(t, err, "one failure must not fail the activity")
	var done feedback.ActResult
	require.NoError(t, value.Get(&done))
	require.Equal(t, []string{"default/a", "default/b"}, done.Accepted)
	require.Equal(t, []string{
		"replace|stuck|why|r", "replace|a|why|r", "hold|b|5m why|r", "replace|gone|why|r",
	}, fleet.calls)
	require.Equal(t, []string{"feedback replace a", "feedback hold b"}, log.lines)
	require.NoError(t, testutil.GatherAndCompare(registry, strings.NewReader(`
# HELP egressfleet_feedback_actions_total Holds and replacements caused by client reports.
# TYPE egressfleet_feedback_actions_total counter
egressfleet_feedback_actions_total{provider="gcp",verdict="hold"} 1
egressfleet_feedback_actions_total{provider="gcp",verdict="replace"} 1
# HELP egressfleet_feedback_refusals_total Holds and replacements refused by a budget or the floor.
# TYPE egressfleet_feedback_refusals_total counter
egressfleet_feedback_refusals_total{provider="gcp",verdict="hold",why="floor"} 1
egressfleet_feedback_refusals_total{provider="gcp",verdict="replace",why="budget"} 1
`)))
}

// auditLogger records audit log entries.
type auditLogger struct{ lines []string }

func (a *auditLogger) Debug(string, ...any) {}
func (a *auditLogger) Warn(string, ...any)  {}
func (a *auditLogger) Error(string, ...any) {}
func (a *auditLogger) Info(msg string, pairs ...any) {
	if msg != "audit" {
		return
	}
	found := map[any]any{}
	for i := 0; i+1 < len(pairs); i += 2 {
		found[pairs[i]] = pairs[i+1]
	}
	a.lines = append(a.lines, strings.Join([]string{
		found["who"].(string), found["action"].(string), found["name"].(string),
	}, " "))
}

func TestLookAtPool_ReportsFreeSlots(t *testing.T) {
	t.Parallel()
	size := disruption.Size{Count: 5}
	f := feedback.Activities{Disruption: size, Fleet: &stubFleet{proxies: map[string][]v1.Proxy{"gcp": {
		activitytest.ProxyInPhase("other", v1.PhaseReplacing, 0),
		activitytest.ProxyInPhase("shown", v1.PhaseReplacing, 0),
		activitytest.Proxy("lagging", nil),
		activitytest.Proxy("held", func(p *v1.Proxy) { p.Status.Held = true }),
	}}}}
	got, err := f.LookAtPool(t.Context(), feedback.CapacityInput{
		Instances: []feedback.ReportedInstance{reported("gcp", "a")},
		Leaving:   []string{"default/shown", "default/lagging", "default/held", "default/elsewhere"},
	})
	require.NoError(t, err)
	require.Equal(t, map[string]int{"gcp": 2}, got.Slots)
}

func (*stubFleet) FindPool(context.Context, string, string) (v1.Pool, error) { return v1.Pool{}, nil }
