package page_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/page"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestProxyNotice_LastsAsLongAsItIsTrue(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		done    string
		status  v1.ProxyStatus
		text    string
		refresh string
	}{
		{"hold", v1.ProxyStatus{Phase: v1.PhaseRunning, Held: true}, "^Held", "/a?done=hold"},
		{"hold", v1.ProxyStatus{Phase: v1.PhaseRunning}, "^$", "/a"},
		{"resume", v1.ProxyStatus{Phase: v1.PhaseRunning}, "^Resumed", "/a"},
		{"resume", v1.ProxyStatus{Phase: v1.PhaseRunning, Held: true}, "^$", "/a"},
		{"retry", v1.ProxyStatus{Phase: v1.PhaseBlocked}, "^Retry", "/a"},
		{"replace", v1.ProxyStatus{Phase: v1.PhaseReplacing}, "^Replacing", "/a?done=replace"},
		{"replace", v1.ProxyStatus{Phase: v1.PhaseProvisioning}, "^Replacing", "/a?done=replace"},
		{"replace", v1.ProxyStatus{Phase: v1.PhaseRunning}, "^$", "/a"},
		{"replace", v1.ProxyStatus{Phase: v1.PhaseBlocked}, "^$", "/a"},
		{"delete", v1.ProxyStatus{Phase: v1.PhaseDeleting}, "^Deleting", "/a?done=delete"},
		{"delete", v1.ProxyStatus{Phase: v1.PhaseRunning}, "^$", "/a"},
	} {
		notice := page.NewProxy(page.ProxyInput{Done: c.done, Proxy: v1.Proxy{Status: c.status}}).Notice
		require.Regexp(t, c.text, notice.Text, c)
		require.Equal(t, c.refresh, notice.RefreshURL("/a"), c)
	}
}

func TestPoolNotice_LastsAsLongAsItIsTrue(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		done     string
		phase    v1.PoolPhase
		progress string
		text     string
	}{
		{"create", v1.PoolProgressing, "", "^Created"},
		{"create", v1.PoolStalled, v1.ReasonScaling, "^$"},
		{"scale", v1.PoolProgressing, v1.ReasonScaling, "^Scaled"},
		{"scale", v1.PoolDeleting, v1.ReasonScaling, "^$"},
		{"rotate", v1.PoolDegraded, v1.ReasonRollingOut, "^Rotating"},
		{"rotate", v1.PoolReady, v1.ReasonComplete, "^$"},
		{"rotate", v1.PoolReady, v1.ReasonRotating, "^$"},
		{"delete", v1.PoolDeleting, v1.ReasonComplete, "^Deleting"},
		{"delete", v1.PoolProgressing, v1.ReasonScaling, "^$"},
	} {
		p := v1.Pool{Status: v1.PoolStatus{
			Phase: c.phase, Conditions: []v1.Condition{{Type: v1.ConditionProgressing, Reason: c.progress}},
		}}
		require.Regexp(t, c.text, page.NewPool(page.PoolInput{Done: c.done, Pool: p}).Notice.Text, c)
	}
}

func TestHeadline_CountsOnlyUsableProxiesAsReady(t *testing.T) {
	t.Parallel()
	probed := func(isHealthy, isHeld bool, phase v1.Phase) v1.Proxy {
		return v1.Proxy{Status: v1.ProxyStatus{Phase: phase, IP: "203.0.113.7", Healthy: &isHealthy, Held: isHeld}}
	}
	draining := probed(true, false, v1.PhaseDeleting)
	for want, all := range map[string][]v1.Proxy{
		"Proxies 0 ready 2 out of use ": {draining, draining},
		"Proxies 1 ready 1 unhealthy 1 out of use ": {
			probed(true, false, v1.PhaseRunning), probed(false, false, v1.PhaseRunning), probed(true, true, v1.PhaseRunning),
		},
	} {
		require.Contains(t, textOf(t, page.NewFleet(page.FleetInput{All: all, ProblemsChecked: true})), want)
	}
}
