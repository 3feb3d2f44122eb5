package gateway

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
)

func poolOfTwo(phase v1.PoolPhase) v1.Pool {
	p := poolIn(phase, "shop")
	p.Spec.Replicas = new(2)
	return p
}

func setBooting(u *testUpstream) {
	u.Status.AwaitingProbe = true
	u.Status.Conditions = []v1.Condition{
		{Type: v1.ConditionHealthy, Status: v1.ConditionFalse, Reason: v1.ReasonUnreachable, Message: "connection refused"},
	}
}

func setFailed(phase v1.Phase, reason string) func(*testUpstream) {
	return func(u *testUpstream) {
		c := v1.Condition{Type: v1.ConditionProvisioned, Status: v1.ConditionFalse, Reason: reason, Message: "the cause"}
		u.Status = v1.ProxyStatus{Phase: phase, Conditions: []v1.Condition{c}}
	}
}

func TestAwaitExit_WaitsForEveryMemberOfANewPool(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.pools.set(poolOfTwo(v1.PoolProgressing))
		first := l.member("shop", "a")
		setBooting(first)
		l.start(first, l.member("news", "other"))
		port := &runport.Port{User: "pool-shop"}
		w := l.awaitExit(port)
		assert.Regexp(t, "^after 0s: 0 of 2 exits ready, 1 running .* 1 being created.*probe of a: connection refused$",
			w.after(10 * time.Minute).progress[0])

		first.Status.AwaitingProbe = false
		l.setFleet(first)
		require.False(t, w.after(stragglerWait-time.Second).done, "the second is not even listed yet")
		l.setFleet(first, l.member("shop", "b"))
		got := w.after(2 * exitPollInterval)
		require.True(t, got.done)
		assert.Empty(t, got.warning)
		assert.Len(t, port.Take().Exits, 2)
	})
}

func TestAwaitExit_WaitsOnlySoLongForAStraggler(t *testing.T) {
	t.Parallel()
	setLongBooting := func(u *testUpstream) {
		setBooting(u)
		u.Status.Since = time.Now().Add(-2 * stragglerWait)
	}
	const withError = `^going ahead with 1 of 2 exits ready, 1 with an error \(b: the cause\)$`
	for name, row := range map[string]struct {
		second       func(*testUpstream)
		startTimeout time.Duration
		hasThird     bool
		wait         time.Duration
		warning      string
	}{
		"a bad guest": {second: setBooting, wait: stragglerWait, warning: "1 of 2 .*probe of b: connection refused"},
		"a near timeout": {
			second: setBooting, startTimeout: time.Minute, wait: time.Minute - startMargin, warning: "1 of 2",
		},
		"an old bad guest": {second: setLongBooting, warning: "1 of 2"},
		"a rotation":       {second: setBooting, hasThird: true, warning: "^$"},
		"a hold":           {second: func(u *testUpstream) { u.Status.Held = true }, warning: "^$"},
		"one that is down": {second: func(u *testUpstream) { u.Status.Healthy = new(false) }, warning: "1 of 2"},
		"an outage": {
			second: setFailed(v1.PhasePending, v1.ReasonTransientError), wait: stragglerWait, warning: withError,
		},
		"no listing":  {second: setFailed(v1.PhasePending, v1.ReasonProviderNotListed), warning: withError},
		"the ceiling": {second: setFailed(v1.PhasePending, v1.ReasonMaxInstancesReached), warning: withError},
		"a refusal":   {second: setFailed(v1.PhaseBlocked, v1.ReasonPermanentError), warning: withError},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				l.pools.set(poolOfTwo(v1.PoolProgressing))
				members := []*testUpstream{l.member("shop", "a"), l.member("shop", "b")}
				row.second(members[1])
				if row.hasThird {
					members = append(members, l.member("shop", "c"))
				}
				l.start(members...)
				port := new(runport.Port)
				if row.startTimeout > 0 {
					port.StartBy = time.Now().Add(row.startTimeout)
				}
				w := l.awaitExit(port)
				if row.wait > 0 {
					got := w.after(row.wait - time.Second)
					require.False(t, got.done)
					assert.Contains(t, got.progress[0], "starts by "+row.wait.String())
				}
				got := w.after(2 * time.Second)
				require.True(t, got.done)
				assert.Regexp(t, row.warning, got.warning)
			})
		})
	}
}

func TestAwaitExit_WaitsForAPoolToLeaveADeadProvider(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		second string
		check  v1.HealthCheck
		user   string
		isHeld bool
		waits  bool
	}{
		"a standby":        {second: "spare", waits: true},
		"one provider":     {second: "main"},
		"no replacements":  {second: "spare", check: v1.HealthCheck{ReplaceAfter: "0s"}},
		"no probes":        {second: "spare", check: v1.HealthCheck{Disabled: true}},
		"not selected":     {second: "spare", user: "provider-spare"},
		"a member on hold": {second: "spare", isHeld: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				pool := poolIn(v1.PoolDegraded, "shop")
				pool.Spec.Spread = []v1.SpreadEntry{{Provider: "main"}, {Provider: row.second, Standby: true}}
				pool.Spec.Template.Spec.HealthCheck = row.check
				l.pools.set(pool)
				dead := l.member("shop", "a")
				dead.Spec.Provider = "main"
				setFailed(v1.PhaseBlocked, v1.ReasonPermanentError)(dead)
				dead.Status.ProviderID = "vm"
				dead.Status.Held = row.isHeld
				l.start(dead)

				w := l.awaitExit(&runport.Port{User: row.user})
				got := w.after(2 * hopelessAfter)
				require.Equal(t, row.waits, !got.done)
				if !row.waits {
					return
				}
				assert.Contains(t, got.progress[0], `provider "spare" once a member has been down for 10 minutes`)

				refused := l.member("shop", "b")
				refused.Spec.Provider = "spare"
				setFailed(v1.PhaseBlocked, v1.ReasonPermanentError)(refused)
				l.setFleet(dead, refused)
				require.True(t, w.after(2*hopelessAfter).done, "the standby fails too")
			})
		})
	}
}

func TestAwaitExit_HurriesTheViewOnlyEarlyInAWait(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		var hurries atomic.Int64
		l.opts.HurryView = func() { hurries.Add(1) }
		l.pools.set(poolOfTwo(v1.PoolProgressing))
		l.start(l.member("shop", "a"), l.member("shop", "b"))
		require.True(t, l.awaitExit(new(runport.Port)).after(time.Second).done)
		require.Zero(t, hurries.Load(), "a run that finds its exits costs no listing")

		for name, fleet := range map[string][]*testUpstream{"the first": nil, "the rest": {l.member("shop", "a")}} {
			l.setFleet(fleet...)
			w := l.awaitExit(new(runport.Port))
			w.after(hurryFor)
			require.Greater(t, hurries.Swap(0), int64(1), name)
			require.False(t, w.after(time.Minute).done, name)
			require.Zero(t, hurries.Load(), name)

			l.setFleet(l.member("shop", "a"), l.member("shop", "b"))
			require.True(t, w.after(time.Second).done, name)
		}
	})
}

func TestAwaitExit_ReportsOnlyTheLastOfQuickSteps(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.pools.set(poolOfTwo(v1.PoolProgressing))
		l.start()
		w := l.awaitExit(new(runport.Port))
		w.after(2 * exitPollInterval)
		booting := l.member("shop", "a")
		setBooting(booting)
		l.setFleet(booting)
		w.after(2 * exitPollInterval)
		l.setFleet(l.member("shop", "a"))

		progress := w.after(minProgressInterval).progress
		require.Len(t, progress, 2)
		assert.Contains(t, progress[1], "1 of 2 exits ready")
	})
}
