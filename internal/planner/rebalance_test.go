package planner

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestRebalance_LeavesATieAlone(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(3, "a", "b"))
	s.run(time.Hour)
	require.Empty(t, s.creates)
}

func TestRebalance_KeepsTheMemberWhenItsTrialFails(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(5, "a", "b"))
	s.quota["c"] = 0
	s.edit(func(spec *v1.PoolSpec) { spec.Spread = append(spec.Spread, v1.SpreadEntry{Provider: "c"}) })
	s.run(2 * time.Hour)
	require.NotEmpty(t, s.creates)
	require.Equal(t, 5, s.instances, "it is not moved to the third entry instead")
}

func TestRebalance_WorksWithoutASurge(t *testing.T) {
	t.Parallel()
	spec := poolSpec(4, "a")
	spec.Rollout = noSurge
	s := startReady(t, spec)
	s.edit(func(spec *v1.PoolSpec) { spec.Spread = append(spec.Spread, v1.SpreadEntry{Provider: "b"}) })
	s.run(10 * time.Minute)
	require.Equal(t, map[string]int{"a": 2, "b": 2}, s.readyOn())
	require.Len(t, s.creates, 2)
}

func TestRebalance_WaitsWhileStuckDeletesUseUpTheDestination(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(2, "a", "b"))
	s.undeletable["a"] = true
	for _, p := range s.proxies {
		if p.Spec.Provider == "a" {
			p.Status.Phase = v1.PhaseDeleting
		}
	}
	s.quota["a"] = 0
	s.run(time.Minute)
	clear(s.quota)
	s.run(time.Hour)
	require.Equal(t, map[string]int{"b": 2}, s.readyOn())
	s.creates = nil
	s.run(time.Hour)
	require.Empty(t, s.creates)
	require.Equal(t, v1.ReasonComplete, s.reason(v1.ConditionProgressing))
}
