package explain_test

import (
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
)

var update = flag.Bool("update", false, "rewrite the golden file and the reference page")

// noon is the current time in tests.
var noon = time.Date(2026, time.January, 31, 12, 0, 0, 0, time.UTC)

// constants returns the api/v1 string constants whose names start with prefix, by name.
func constants(t *testing.T, prefix string) map[string]string {
	t.Helper()
	return constantsIn(t, "condition.go", prefix)
}

func constantsIn(t *testing.T, name, prefix string) map[string]string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../../api/v1/"+name, nil, 0)
	require.NoError(t, err)
	found := map[string]string{}
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || !strings.HasPrefix(spec.Names[0].Name, prefix) {
			return true
		}
		value, err := strconv.Unquote(spec.Values[0].(*ast.BasicLit).Value)
		require.NoError(t, err)
		found[spec.Names[0].Name] = value
		return true
	})
	return found
}

func TestReasonTexts_CoverEveryReason(t *testing.T) {
	t.Parallel()
	reasons := constants(t, "Reason")
	require.Greater(t, len(reasons), 25)
	covered := map[string]bool{}
	for _, texts := range explain.ReasonTexts() {
		for reason := range texts {
			covered[reason] = true
		}
	}
	for name, reason := range reasons {
		require.True(t, covered[reason], "v1.%s has no sentence in reasons.go", name)
		delete(covered, reason)
	}
	require.Empty(t, covered, "reasons that api/v1 does not define")
}

func TestReasonTexts_CoverEveryCondition(t *testing.T) {
	t.Parallel()
	for name, kind := range constants(t, "Condition") {
		if kind == v1.ConditionHeld || strings.HasPrefix(name, "ConditionTrue") ||
			strings.HasPrefix(name, "ConditionFalse") || strings.HasPrefix(name, "ConditionUnknown") {
			continue // Held has free-form reasons; the others are statuses
		}
		require.NotEmpty(t, explain.ReasonTexts()[kind], name)
	}
}

func newProxy(phase v1.Phase, c v1.Condition) v1.Proxy {
	p := v1.Proxy{
		Metadata: v1.Metadata{Namespace: "default", Name: "a", Generation: 1},
		Spec:     v1.ProxySpec{Provider: "gcp", Port: 3128, CloudInit: v1.CloudInit{Inline: "password: hunter2"}},
		Status:   v1.ProxyStatus{Phase: phase, ObservedGeneration: 1, Since: noon.Add(-12 * time.Minute)},
	}
	if phase == v1.PhaseRunning {
		p.Status.IP = "10.1.2.3"
	}
	if c.Reason == v1.ReasonDraining {
		p.Status.DrainUntil = noon.Add(2 * time.Minute)
	}
	if c.Type != "" {
		c.LastTransitionTime = noon.Add(-3 * time.Minute)
		p.Status.Conditions = []v1.Condition{c}
	}
	return p
}

func falseCondition(kind, reason string) v1.Condition {
	return v1.Condition{Type: kind, Status: v1.ConditionFalse, Reason: reason, Message: "error text; next attempt at X"}
}

// typicalProxy returns a proxy in the phase in which the reason normally occurs.
func typicalProxy(kind, reason string) v1.Proxy {
	c, phase := falseCondition(kind, reason), v1.PhaseRunning
	switch kind {
	case v1.ConditionDeleting:
		phase, c.Status = v1.PhaseDeleting, v1.ConditionTrue
	case v1.ConditionOpenProxy:
		c.Status = v1.ConditionUnknown
	case v1.ConditionProvisioned:
		phase = cmp.Or(typicalPhases()[reason], v1.PhaseProvisioning)
	}
	switch reason {
	case v1.ReasonHealthy, v1.ReasonResponding, v1.ReasonCreated, v1.ReasonFromMarks:
		c.Status = v1.ConditionTrue
	case v1.ReasonInconclusive, v1.ReasonNoTarget, v1.ReasonNotProbed:
		c.Status = v1.ConditionUnknown
	}
	p := newProxy(phase, c)
	if passed := c.Status == v1.ConditionTrue; kind == v1.ConditionHealthy && c.Status != v1.ConditionUnknown {
		p.Status.Healthy = &passed
	}
	if reason == v1.ReasonQuotaExceeded || reason == v1.ReasonTransientError || phase == v1.PhaseBlocked {
		p.Status.NextAttemptAt = noon.Add(4 * time.Minute)
	}
	return p
}

// typicalPhases maps reasons of Provisioned to phases. The default is Provisioning.
func typicalPhases() map[string]v1.Phase {
	return map[string]v1.Phase{
		v1.ReasonCreated: v1.PhaseRunning, v1.ReasonPermanentError: v1.PhaseBlocked,
		v1.ReasonProviderNotConfigured: v1.PhaseBlocked, v1.ReasonCloudInitUnknown: v1.PhaseBlocked,
		v1.ReasonForeignInstance: v1.PhaseBlocked, v1.ReasonNeverHealthy: v1.PhaseBlocked,
		v1.ReasonInstanceLost: v1.PhasePending, v1.ReasonQuotaExceeded: v1.PhasePending,
		v1.ReasonNotPrepared: v1.PhasePending, v1.ReasonInstanceStopped: v1.PhaseReplacing,
		v1.ReasonInstanceTerminated: v1.PhaseReplacing, v1.ReasonReplacing: v1.PhaseReplacing,
		v1.ReasonDraining: v1.PhaseReplacing,
	}
}

func render(name string, e explain.Explanation) string {
	return fmt.Sprintf("# %s\nnow:  %s\nwhy:  %s\nnext: %s\n\n", name,
		strings.Join(e.Now, " "), strings.Join(e.Why, " "), strings.Join(e.Next, " "))
}

func TestOf_Golden(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	for _, phase := range append(v1.Phases(), "") {
		p := newProxy(phase, v1.Condition{})
		b.WriteString(render(fmt.Sprintf("phase %q without conditions", phase), explain.Of(p, nil, noon)))
	}
	reasons := constants(t, "Reason")
	for _, kind := range []string{
		v1.ConditionProvisioned, v1.ConditionDeleting, v1.ConditionHealthy, v1.ConditionOpenProxy, v1.ConditionAdopted,
		v1.ConditionReplacementPending, v1.ConditionReplacementStopped, v1.ConditionRetiring,
	} {
		for _, reason := range sorted(reasons) {
			if _, has := explain.ReasonTexts()[kind][reason]; has {
				b.WriteString(render(kind+" "+reason, explain.Of(typicalProxy(kind, reason), nil, noon)))
			}
		}
	}
	if *update {
		require.NoError(t, os.WriteFile("testdata/sentences.txt", []byte(b.String()), 0o600))
	}
	want, err := os.ReadFile("testdata/sentences.txt")
	require.NoError(t, err)
	require.Equal(t, string(want), b.String())
	require.NotContains(t, b.String(), "hunter2")
}

func TestOf_HandlesAnyPhaseAndReason(t *testing.T) {
	t.Parallel()
	for _, phase := range append(v1.Phases(), "", "Later") {
		for kind := range explain.ReasonTexts() {
			for _, reason := range append(sorted(constants(t, "Reason")), "Unheard") {
				e := explain.Of(newProxy(phase, falseCondition(kind, reason)), nil, noon)
				require.NotEmpty(t, e.Now)
				if phase != "Later" {
					require.NotEmpty(t, e.Next, "%s %s %s", phase, kind, reason)
				}
				if kind == v1.ConditionProvisioned {
					require.NotEmpty(t, e.Why)
					require.Contains(t, e.Why[0], reason)
				}
			}
		}
	}
}

func TestOf_ExplainsServingProxies(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*v1.ProxyStatus){
		"its instance was running when last seen": func(s *v1.ProxyStatus) { s.Phase = v1.PhaseBlocked },
		"It rejects the probe":                    func(s *v1.ProxyStatus) { s.Phase = v1.PhaseBlocked },
		"until its new instance passes a probe":   func(s *v1.ProxyStatus) { s.AwaitingProbe = true },
		"may be replaced in 12 minutes":           func(s *v1.ProxyStatus) { s.FailedInstances = 1 },
		"no longer replaced":                      func(s *v1.ProxyStatus) { s.FailedInstances = 4 },
	} {
		p := typicalProxy(v1.ConditionHealthy, v1.ReasonRefused)
		p.Spec.HealthCheck.ReplaceAfter = "10m"
		change(&p.Status)
		require.Contains(t, render("", explain.Of(p, nil, noon)), want)
	}
}
