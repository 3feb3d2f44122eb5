package explain_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
)

func sorted(reasons map[string]string) []string { return slices.Sorted(maps.Values(reasons)) }

func TestOf_IncludesDetails(t *testing.T) {
	t.Parallel()
	unhealthy := false
	for name, c := range map[string]struct {
		change   func(*v1.Proxy)
		timeline []v1.Event
		want     string
	}{
		"hold with a reason": {
			func(p *v1.Proxy) {
				p.Status.Held = true
				p.Status.Conditions = []v1.Condition{{Type: v1.ConditionHeld, Reason: "Billing", Message: "until Monday"}}
			}, nil, "It has been held out of discovery (Billing, until Monday); its instance is not affected.",
		},
		"pending spec change": {
			func(p *v1.Proxy) { p.Metadata.Generation = 3 }, nil,
			"Its spec is at generation 3, but only generation 1 has been processed.",
		},
		"probes disabled": {
			func(p *v1.Proxy) { p.Spec.HealthCheck.Disabled = true }, nil,
			"It is not probed because spec.healthCheck.disabled is set.",
		},
		"replacement scheduled": {
			func(p *v1.Proxy) { p.Status.Healthy, p.Spec.HealthCheck.ReplaceAfter = &unhealthy, "10m" }, nil,
			"Unless it recovers, it may be replaced in 7 minutes, at 2026-01-31 12:07:00 UTC.",
		},
		"replacement due": {
			func(p *v1.Proxy) { p.Status.Healthy, p.Spec.HealthCheck.ReplaceAfter = &unhealthy, "1m" }, nil,
			"Its replacement is due and is waiting",
		},
		"replacement not configured": {
			func(p *v1.Proxy) { p.Status.Healthy = &unhealthy }, nil, "since spec.healthCheck.replaceAfter is not set",
		},
		"overdue attempt": {
			func(p *v1.Proxy) { p.Status.NextAttemptAt = noon.Add(-5 * time.Minute) }, nil,
			"It polls the backend again (due since 2026-01-31 11:55:00 UTC). Check that a worker is running.",
		},
		"attempt in progress": {
			func(p *v1.Proxy) { p.Status.NextAttemptAt = noon.Add(-time.Second) }, nil,
			"It polls the backend again (due since 2026-01-31 11:59:59 UTC).",
		},
		"last request": {
			func(*v1.Proxy) {},
			[]v1.Event{
				{At: noon.Add(-time.Hour), Reason: "Banned", Detail: "by\x1b[2J\nexample.com"},
				{At: noon.Add(-time.Minute), Reason: "FirstHealthyTimeout"},
				{At: noon, Reason: v1.ReasonCreated},
			},
			"The last request was Banned, 60 minutes ago. Reason given: “by\ufffd[2J example.com”.",
		},
		"past failures": {
			func(p *v1.Proxy) {
				p.Status.Conditions = append(p.Status.Conditions, v1.Condition{
					Type: v1.ConditionProvisioned, Status: v1.ConditionTrue, Reason: v1.ReasonCreated,
				})
			},
			[]v1.Event{
				{At: noon.Add(-50 * time.Hour), Reason: v1.ReasonTransientError, Class: "Transient"},
				{At: noon.Add(-49 * time.Hour), Reason: v1.ReasonQuotaExceeded, Class: "QuotaExceeded"},
				{At: noon, Reason: v1.ReasonCreated},
			},
			"Its timeline has 3 events, of which 2 failed, most recently 2 days ago with QuotaExceeded.",
		},
		"a long message": {
			func(p *v1.Proxy) { p.Status.Conditions[0].Message = strings.Repeat("é", 500) }, nil,
			strings.Repeat("é", 400) + "…”",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProxy(v1.PhaseRunning, falseCondition(v1.ConditionHealthy, v1.ReasonRefused))
			c.change(&p)
			e := explain.Of(p, c.timeline, noon)
			require.Contains(t, strings.Join(slices.Concat(e.Now, e.Why, e.Next), "\n"), c.want)
		})
	}
}

func TestOf_AnnouncesProbesUnlessDisabled(t *testing.T) {
	t.Parallel()
	p := newProxy(v1.PhaseRunning, falseCondition(v1.ConditionHealthy, v1.ReasonRefused))
	require.Contains(t, strings.Join(explain.Of(p, nil, noon).Next, " "), "probed once a minute")
	p.Spec.HealthCheck.Disabled = true
	require.NotContains(t, strings.Join(explain.Of(p, nil, noon).Next, " "), "probed once a minute")
}

func TestOf_ShowsThatADrainWaitsForAResponse(t *testing.T) {
	t.Parallel()
	p := newProxy(v1.PhaseDeleting, v1.Condition{
		Type: v1.ConditionDeleting, Status: v1.ConditionTrue, Reason: v1.ReasonDraining,
	})
	p.Metadata.Pool = "shop"
	p.Spec.DrainTimeout = "60s"
	p.Status.Since = noon.Add(-45 * time.Minute)
	p.Status.DrainUntil = noon.Add(time.Minute)

	e := explain.Of(p, []v1.Event{{Reason: "DrainExtended"}}, noon)
	require.Len(t, e.Why, 1)
	require.Contains(t, e.Why[0], "a response that still flows")
	require.Contains(t, e.Next[0], "at the latest in 15 minutes")
	require.Empty(t, explain.ProxyFaults(p, noon))

	pool := v1.Pool{Status: v1.PoolStatus{Phase: v1.PoolProgressing, Conditions: []v1.Condition{
		{Type: v1.ConditionProgressing, Status: v1.ConditionTrue, Reason: v1.ReasonRollingOut},
		{Type: v1.ConditionMaxAgeExceeded, Status: v1.ConditionTrue, Reason: v1.ReasonWaitingForResponses},
	}}}
	pool.Metadata = v1.Metadata{Namespace: p.Metadata.Namespace, Name: "shop"}
	members := []v1.Proxy{p}
	require.Contains(t, strings.Join(explain.OfPool(pool, members, noon).Next, " "), "while a response flows through it")
	require.Empty(t, explain.PoolFaults(pool, members, noon))
}

func TestOf_ShowsEndOfDrain(t *testing.T) {
	t.Parallel()
	for phase, command := range map[v1.Phase]string{v1.PhaseDeleting: "delete", v1.PhaseReplacing: "replace"} {
		e := explain.Of(v1.Proxy{
			Metadata: v1.Metadata{Namespace: "shop", Name: "a"},
			Status:   v1.ProxyStatus{Phase: phase, DrainUntil: noon.Add(7 * time.Minute)},
		}, []v1.Event{{Reason: "DrainEnded"}, {Reason: v1.ReasonDraining}}, noon)
		require.Contains(t, e.Now[0], "open connections can finish")
		require.Empty(t, e.Why, "drain events are not requests")
		require.Contains(t, e.Next[0], "deleted in 7 minutes, at 2026-01-31 12:07:00 UTC")
		require.Contains(t, e.Next[0], "egressfleet "+command+" a -n shop --force")
	}
}
