package health

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/healthrule"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/activities/secrets"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// withHealth returns a proxy with a Healthy condition, unless reason is empty.
func withHealth(healthy *bool, status v1.ConditionStatus, reason string, since time.Time) v1.Proxy {
	p := v1.Proxy{Spec: v1.ProxySpec{HealthCheck: v1.HealthCheck{ReplaceAfter: "10m"}}}
	p.Status.Healthy, p.Status.EgressIP = healthy, "203.0.113.1"
	if reason != "" {
		p.Status.SetCondition(since, v1.Condition{Type: v1.ConditionHealthy, Status: status, Reason: reason})
	}
	return p
}

var (
	yes, no  = true, false
	probedAt = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	longAgo  = probedAt.Add(-time.Hour)
)

func probed(health probe.Health, changed bool, reason string) probe.RoundResult {
	return probe.RoundResult{
		Health: health, Changed: changed, Verdict: probe.Verdict{Reason: reason, EgressIP: "203.0.113.1"},
	}
}

func TestReportFor_SignalsOnlyChanges(t *testing.T) {
	t.Parallel()
	unprobed := withHealth(nil, v1.ConditionUnknown, v1.ReasonNotProbed, longAgo)
	healthy := withHealth(&yes, v1.ConditionTrue, v1.ReasonHealthy, longAgo)
	unhealthy := withHealth(&no, v1.ConditionFalse, v1.ReasonUnreachable, longAgo)
	noEgressIP := healthy
	noEgressIP.Status.EgressIP = ""
	newEgressIP := probed(probe.HealthHealthy, false, v1.ReasonHealthy)
	newEgressIP.Verdict.EgressIP = "203.0.113.2"
	tests := map[string]struct {
		proxy  v1.Proxy
		result probe.RoundResult
		reason string // empty if no report is expected
	}{
		"first pass":         {unprobed, probed(probe.HealthHealthy, true, v1.ReasonHealthy), v1.ReasonHealthy},
		"first failure":      {unprobed, probed(probe.HealthUnhealthy, true, v1.ReasonRefused), v1.ReasonRefused},
		"still healthy":      {healthy, probed(probe.HealthHealthy, false, v1.ReasonHealthy), ""},
		"one failed attempt": {healthy, probed(probe.HealthHealthy, false, v1.ReasonUnreachable), ""},
		"becomes unhealthy": {
			healthy, probed(probe.HealthUnhealthy, true, v1.ReasonUnreachable), v1.ReasonUnreachable,
		},
		"the same failure": {unhealthy, probed(probe.HealthUnhealthy, false, v1.ReasonUnreachable), ""},
		"another failure": {
			unhealthy, probed(probe.HealthUnhealthy, false, v1.ReasonAuthRequired), v1.ReasonAuthRequired,
		},
		"recovers":                 {unhealthy, probed(probe.HealthHealthy, true, v1.ReasonHealthy), v1.ReasonHealthy},
		"the first egress address": {noEgressIP, newEgressIP, v1.ReasonHealthy},
		"no target":                {unprobed, probed(probe.HealthUnknown, false, v1.ReasonNoTarget), v1.ReasonNoTarget},
		"unhealthy, target down":   {unhealthy, probed(probe.HealthUnhealthy, false, v1.ReasonInconclusive), ""},
		"no target, again": {
			withHealth(nil, v1.ConditionUnknown, v1.ReasonNoTarget, longAgo),
			probed(probe.HealthUnknown, false, v1.ReasonNoTarget), "",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			report, changed := reportFor(tc.proxy, tc.result, probedAt)
			require.Equal(t, tc.reason != "", changed)
			if !changed {
				return
			}
			require.Equal(t, tc.reason, report.Reason)
			require.Equal(t, tc.reason == v1.ReasonHealthy, report.Healthy)
			require.Equal(t, tc.reason == v1.ReasonNoTarget, report.Undecided)
		})
	}
}

func TestReportFor_SaysWhenAProxyIsUnverified(t *testing.T) {
	t.Parallel()
	healthy := func(reason string) v1.Proxy { return withHealth(&yes, v1.ConditionTrue, reason, longAgo) }
	unhealthy := func(reason string) v1.Proxy { return withHealth(&no, v1.ConditionFalse, reason, longAgo) }
	unprobed := withHealth(nil, v1.ConditionUnknown, v1.ReasonNotProbed, longAgo)
	blind := probe.Verdict{Reason: v1.ReasonInconclusive}
	responding := probe.Verdict{Reason: v1.ReasonInconclusive, Responding: true}
	editedLogin := probe.Verdict{Reason: v1.ReasonInconclusive, Cause: probe.CauseAuthRequired}
	noTarget := probe.Verdict{Reason: v1.ReasonNoTarget}
	passed := probe.Verdict{Reason: v1.ReasonHealthy}
	for name, tc := range map[string]struct {
		proxy   v1.Proxy
		verdict probe.Verdict
		want    string // empty if no report is expected
	}{
		"healthy, blind":             {healthy(v1.ReasonHealthy), blind, "usable Inconclusive"},
		"healthy, responding":        {healthy(v1.ReasonHealthy), responding, "usable Responding"},
		"still blind":                {healthy(v1.ReasonInconclusive), blind, ""},
		"still responding":           {healthy(v1.ReasonResponding), responding, ""},
		"the target is back":         {healthy(v1.ReasonResponding), passed, "usable Healthy"},
		"the target is removed":      {healthy(v1.ReasonResponding), noTarget, "usable NoTarget"},
		"healthy, no target":         {healthy(v1.ReasonHealthy), noTarget, ""},
		"healthy, edited login":      {healthy(v1.ReasonHealthy), editedLogin, ""},
		"new, blind":                 {unprobed, blind, "undecided Inconclusive"},
		"new, responding":            {unprobed, responding, "usable Responding"},
		"unreachable, blind":         {unhealthy(v1.ReasonUnreachable), blind, ""},
		"unreachable, responding":    {unhealthy(v1.ReasonUnreachable), responding, "usable Responding"},
		"without egress, responding": {unhealthy(v1.ReasonNoEgress), responding, ""},
		"intercepted, responding":    {unhealthy(v1.ReasonTLSIntercepted), responding, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			report, changed := reportFor(tc.proxy, probe.RoundResult{Health: healthOf(tc.proxy), Verdict: tc.verdict}, probedAt)
			got := ""
			switch {
			case !changed:
			case report.Undecided:
				got = "undecided " + report.Reason
			case report.Healthy:
				got = "usable " + report.Reason
			default:
				got = "unhealthy " + report.Reason
			}
			require.Equal(t, tc.want, got)
		})
	}
}

// Behind a NAT pool, the egress IP can change in every round.
func TestReportFor_SignalsNewEgressIPHourly(t *testing.T) {
	t.Parallel()
	healthy := withHealth(&yes, v1.ConditionTrue, v1.ReasonHealthy, longAgo)
	newEgressIP := probed(probe.HealthHealthy, false, v1.ReasonHealthy)
	newEgressIP.Verdict.EgressIP = "203.0.113.2"
	for _, uid := range []string{"a", "b", "c"} {
		healthy.Metadata.UID = uid
		reports := 0
		for minute := range 60 {
			if _, changed := reportFor(healthy, newEgressIP, probedAt.Add(time.Duration(minute)*time.Minute)); changed {
				reports++
			}
		}
		require.Equal(t, 1, reports)
	}
}

func TestOverdueSince_HonoursReplaceAfter(t *testing.T) {
	t.Parallel()
	fails := probed(probe.HealthUnhealthy, false, v1.ReasonUnreachable)
	targetDown := fails
	targetDown.TargetDown = true
	with := func(change func(*v1.Proxy)) v1.Proxy {
		p := withHealth(&no, v1.ConditionFalse, v1.ReasonUnreachable, longAgo)
		change(&p)
		return p
	}
	tests := map[string]struct {
		proxy  v1.Proxy
		result probe.RoundResult
		want   bool
	}{
		"fails for an hour": {with(func(*v1.Proxy) {}), fails, true},
		"replaceAfter unset": {
			with(func(p *v1.Proxy) { p.Spec.HealthCheck.ReplaceAfter = "" }), fails, false,
		},
		"replaceAfter not reached": {
			with(func(p *v1.Proxy) { p.Spec.HealthCheck.ReplaceAfter = "2h" }), fails, false,
		},
		"held": {with(func(p *v1.Proxy) { p.Status.Held = true }), fails, false},
		"recovered": {
			with(func(*v1.Proxy) {}), probed(probe.HealthHealthy, true, v1.ReasonHealthy), false,
		},
		"inconclusive": {
			with(func(*v1.Proxy) {}), probed(probe.HealthUnhealthy, false, v1.ReasonInconclusive), false,
		},
		"was healthy until now": {withHealth(&yes, v1.ConditionTrue, v1.ReasonHealthy, longAgo), fails, false},
		"never probed":          {withHealth(nil, v1.ConditionUnknown, v1.ReasonNotProbed, longAgo), fails, false},
		"just became unhealthy": {
			withHealth(&no, v1.ConditionFalse, v1.ReasonUnreachable, probedAt), fails, false,
		},
		"exactly at replaceAfter": {
			withHealth(&no, v1.ConditionFalse, v1.ReasonUnreachable, probedAt.Add(-10*time.Minute)), fails, true,
		},
		"target down": {with(func(*v1.Proxy) {}), targetDown, false},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			since, overdue := healthrule.OverdueSince(tc.proxy, tc.result, probedAt)
			require.Equal(t, tc.want, overdue)
			require.False(t, overdue && since.IsZero())
		})
	}
}

func TestDelayProgress_SkipsFirstInterval(t *testing.T) {
	t.Parallel()
	now := probedAt
	var reports []int
	progress := delayProgress(func() time.Time { return now }, func(done, _ int) { reports = append(reports, done) })
	for _, after := range []time.Duration{
		0, time.Second, invoke.HeartbeatInterval - time.Millisecond, invoke.HeartbeatInterval, invoke.HeartbeatTimeout,
	} {
		now = probedAt.Add(after)
		progress(int(after/time.Millisecond), 1)
	}
	require.Equal(t, []int{
		int(invoke.HeartbeatInterval / time.Millisecond), int(invoke.HeartbeatTimeout / time.Millisecond),
	}, reports)
}

func TestHealth_ProbesInstancePort(t *testing.T) {
	t.Parallel()
	a := Activities{TargetOf: func(string) probe.Target { return probe.Target{} }}
	_, jobs, _ := a.jobs([]v1.Proxy{{
		Spec:   v1.ProxySpec{Port: 2},
		Status: v1.ProxyStatus{Phase: v1.PhaseBlocked, IP: "127.0.0.1", InstanceSpec: &v1.InstanceSpec{Port: 1}},
	}})
	require.Equal(t, "127.0.0.1:1", jobs[0].Proxy.Address)
}

func TestHealth_SkipsDisabledChecks(t *testing.T) {
	t.Parallel()
	a := Activities{TargetOf: func(string) probe.Target { return probe.Target{} }}
	_, jobs, _ := a.jobs([]v1.Proxy{{
		Spec: v1.ProxySpec{HealthCheck: v1.HealthCheck{Disabled: true}}, Status: v1.ProxyStatus{IP: "127.0.0.1"},
	}})
	require.Empty(t, jobs)
}

func TestHealth_MissingSecretErrorNamesProxyAuthRef(t *testing.T) {
	t.Parallel()
	a := Activities{
		Instances: &instance.Activities{SecretsDir: t.TempDir()},
		TargetOf:  func(string) probe.Target { return probe.Target{} },
	}
	_, err := a.job(v1.Proxy{
		Spec:   v1.ProxySpec{HealthCheck: v1.HealthCheck{ProxyAuthRef: &v1.SecretRef{Name: "probe", Key: "login"}}},
		Status: v1.ProxyStatus{IP: "127.0.0.1"},
	})
	require.ErrorContains(t, err, `spec.healthCheck.proxyAuthRef: "probe", key "login": it is not in secretsDir`)
	require.NotContains(t, err.Error(), "cloudInit")
}

func TestHealth_SetupErrorIsInconclusive(t *testing.T) {
	t.Parallel()
	r := withSetupError(probed(probe.HealthUnhealthy, true, v1.ReasonRefused), errors.New("unreadable secret"))
	require.Equal(t, v1.ReasonInconclusive, r.Verdict.Reason)
	require.False(t, r.Changed)
}

func TestHealth_NominatesOnlyReplaceableProxies(t *testing.T) {
	t.Parallel()
	pending := v1.Condition{Type: v1.ConditionReplacementPending}
	for name, tc := range map[string]struct {
		change func(*v1.ProxyStatus)
		want   int
	}{
		"running": {func(*v1.ProxyStatus) {}, 1},
		"blocked": {func(s *v1.ProxyStatus) { s.Phase = v1.PhaseBlocked }, 0},
		"pending": {func(s *v1.ProxyStatus) { s.SetCondition(longAgo, pending) }, 0},
	} {
		p := withHealth(&no, v1.ConditionFalse, v1.ReasonRefused, time.Now().Add(-time.Hour))
		p.Status.Phase = v1.PhaseRunning
		tc.change(&p.Status)
		r := BatchReport{Tallies: map[string]Tally{}, Reasons: map[string]int{}}
		new(Activities).record(t.Context(), &r, p, probed(probe.HealthUnhealthy, false, v1.ReasonRefused))
		require.Len(t, r.Failing, tc.want, name)
	}
}

func TestHealth_UsesLoginOfCurrentInstance(t *testing.T) {
	t.Parallel()
	old, edited := v1.SecretRef{Name: "old", Key: "k"}, v1.SecretRef{Name: "edited", Key: "k"}
	fallback := v1.SecretRef{Name: "fallback", Key: "k"}
	a := Activities{Instances: &instance.Activities{Getenv: func(variable string) string { return "user:" + variable }}}
	_, digest, err := instance.Secrets(a.Instances).InstanceLogin("", old)
	require.NoError(t, err)
	spec := v1.ProxySpec{AuthRef: &edited, HealthCheck: v1.HealthCheck{ProxyAuthRef: &fallback}}
	for ref, status := range map[v1.SecretRef]v1.ProxyStatus{
		old:      {InstanceSpec: &v1.InstanceSpec{AuthRef: old}, LoginDigest: digest},
		fallback: {InstanceSpec: &v1.InstanceSpec{}},
	} {
		want, err := probe.ParseCredentials("user:" + secrets.Variable(ref))
		require.NoError(t, err)
		var job probe.Job
		require.NoError(t, a.setLogin(&job, v1.Proxy{Spec: spec, Status: status}))
		require.Equal(t, probe.Job{Proxy: probe.Proxy{Credentials: want}}, job, ref.Name)
	}
}

func TestJob_HasNoFallbackForTheSpecsOwnTarget(t *testing.T) {
	t.Parallel()
	fallback := probe.Target{Host: "fallback.example", Port: 443}
	a := Activities{
		TargetOf:   func(string) probe.Target { return probe.Target{Host: "target.example", Port: 443} },
		FallbackOf: func(string) probe.Target { return fallback },
	}
	for own, want := range map[string]probe.Target{"": fallback, "own.example": {}} {
		job, err := a.job(v1.Proxy{Spec: v1.ProxySpec{HealthCheck: v1.HealthCheck{Target: own}}})
		require.NoError(t, err)
		require.Equal(t, want, job.Fallback)
	}
}
