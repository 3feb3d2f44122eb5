package fleetview

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func proxyInPhase(name, provider string, phase v1.Phase, reason string) *v1.Proxy {
	p := &v1.Proxy{Metadata: v1.Metadata{Namespace: "a", Name: name}, Spec: v1.ProxySpec{Provider: provider}}
	p.Status.Phase = phase
	if reason != "" {
		p.Status.Conditions = []v1.Condition{{Type: v1.ConditionProvisioned, Reason: reason}}
	}
	return p
}

func TestMetrics_CountByPhase(t *testing.T) {
	t.Parallel()
	got := countByPhase([]*v1.Proxy{
		proxyInPhase("a", "gcp", v1.PhaseRunning, "Running"), proxyInPhase("b", "gcp", v1.PhaseRunning, "Running"),
		proxyInPhase("c", "gcp", v1.PhasePending, ""),
	})
	require.Equal(t, map[phaseLabels]int{{"Running", "gcp", "Running"}: 2, {"Pending", "gcp", "Pending"}: 1}, got)
}

func TestMetrics_CountFailuresApartFromReasons(t *testing.T) {
	t.Parallel()
	proxies := []*v1.Proxy{
		proxyInPhase("at-once", "gcp", v1.PhasePending, v1.ReasonQuotaExceeded),
		proxyInPhase("late", "gcp", v1.PhaseProvisioning, v1.ReasonCreateFailed),
		proxyInPhase("retrying", "gcp", v1.PhaseProvisioning, v1.ReasonProvisioning),
	}
	released := countByPhase(proxies)
	for _, p := range proxies {
		p.Status.Failure = &v1.Failure{Operation: v1.FailedCreate, Reason: v1.ReasonQuotaExceeded}
	}
	require.Equal(t, released, countByPhase(proxies))

	proxies = append(proxies, proxyInPhase("sound", "gcp", v1.PhaseRunning, v1.ReasonCreated))
	require.Equal(t, map[failureLabels]int{{"gcp", v1.ReasonQuotaExceeded}: 3}, countByFailure(proxies))
}

func TestMetrics_LimitProviderLabel(t *testing.T) {
	t.Parallel()
	var proxies []*v1.Proxy
	for i := range 200 {
		proxies = append(proxies, proxyInPhase("a", fmt.Sprintf("p%03d", i), v1.PhaseBlocked, "ProviderNotConfigured"))
	}
	got := countByPhase(proxies)
	require.Len(t, got, 51)
	require.Equal(t, 150, got[phaseLabels{"Blocked", "(other)", "ProviderNotConfigured"}])
}

func TestMetrics_CountStuckDeletes(t *testing.T) {
	t.Parallel()
	now := time.Unix(100000, 0)
	since := func(name, provider string, phase v1.Phase, ago time.Duration) *v1.Proxy {
		p := proxyInPhase(name, provider, phase, "")
		p.Status.Since = now.Add(-ago)
		return p
	}
	longDeadline := since("a", "gcp", v1.PhaseDeleting, 2*time.Hour)
	longDeadline.Spec.Deadlines.Delete = "3h"
	shortDeadline := since("b", "gcp", v1.PhaseDeleting, 2*time.Second)
	shortDeadline.Spec.Deadlines.Delete = "1s"
	require.Equal(t, map[string]int{"gcp": 2, "kvm": 0}, countByProvider([]*v1.Proxy{
		longDeadline, shortDeadline, since("c", "gcp", v1.PhaseDeleting, 31*time.Minute),
		since("d", "gcp", v1.PhaseDeleting, 29*time.Minute),
		since("e", "kvm", v1.PhaseBlocked, 9*time.Hour),
	}, stuckAt(now)))
}

func TestMetrics_CountOpenProxies(t *testing.T) {
	t.Parallel()
	with := func(status v1.ConditionStatus) *v1.Proxy {
		p := proxyInPhase("a", "gcp", v1.PhaseRunning, "")
		p.Status.Conditions = append(p.Status.Conditions, v1.Condition{Type: v1.ConditionOpenProxy, Status: status})
		return p
	}
	require.Equal(t, map[string]int{"gcp": 1}, countByProvider([]*v1.Proxy{
		with(v1.ConditionTrue), with(v1.ConditionFalse), with(v1.ConditionUnknown),
	}, isOpenProxy))
}

func TestMetrics_DrainIsNotStuck(t *testing.T) {
	t.Parallel()
	end := time.Unix(100000, 0)
	p := v1.Proxy{Status: v1.ProxyStatus{Phase: v1.PhaseDeleting, Since: end.Add(-time.Hour), DrainUntil: end}}
	require.False(t, stuckAt(end)(p))
	require.True(t, stuckAt(end.Add(time.Hour))(p), "no worker has ended the drain")
}
