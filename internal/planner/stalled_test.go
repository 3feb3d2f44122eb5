package planner

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// startOnStandby returns a full Pool whose members are on the standby b, because a has no quota.
func startOnStandby(t *testing.T, replicas int, maxAge v1.Duration) *simulator {
	t.Helper()
	spec := poolSpec(replicas, "a", "b")
	spec.Spread[1].Standby = true
	spec.Rotation.MaxAge = maxAge
	s := newSimulator(t, spec)
	s.quota["a"] = 0
	s.runUntilReady(repairTime, replicas)
	require.Equal(t, map[string]int{"b": replicas}, s.readyOn())
	return s
}

func TestStalled_IsNotReportedDuringTheTrialsOfAFullPool(t *testing.T) {
	t.Parallel()
	neverReady := func(s *simulator) {
		delete(s.quota, "a")
		s.dead["a"] = true
	}
	for name, tc := range map[string]struct {
		replicas int
		maxAge   v1.Duration
		disturb  func(*simulator)
	}{
		"one member":          {1, "", func(*simulator) {}},
		"three members":       {3, "", func(*simulator) {}},
		"slow trials":         {3, "", neverReady},
		"members that rotate": {3, "1h", neverReady},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startOnStandby(t, tc.replicas, tc.maxAge)
			tc.disturb(s)
			s.creates = nil
			for end := s.now.Add(4 * time.Hour); s.now.Before(end); {
				s.run(step)
				require.GreaterOrEqual(t, s.ready(), tc.replicas)
				require.Empty(t, s.reason(v1.ConditionStalled), "at %s: %+v", s.now, s.plan.Status)
			}
			require.Greater(t, len(s.creates), 3, "there were trials")
			require.NotEmpty(t, s.reason(v1.ConditionSpreadDegraded))
		})
	}
}

func TestStalled_IsReportedIfTheStandbyCannotHelp(t *testing.T) {
	t.Parallel()
	for name, disturb := range map[string]func(*simulator){
		"a broken template": func(s *simulator) { s.setPort(brokenPort) },
		"a rotation without quota": func(s *simulator) {
			s.quota["b"] = 3
			s.rotate()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startOnStandby(t, 3, "")
			s.run(10 * time.Minute)
			disturb(s)
			s.run(time.Hour)
			end := s.now.Add(3 * time.Hour)
			s.runStalledUntil(4*time.Hour, func() bool { return s.now.After(end) })
			require.Equal(t, 3, s.minReady)
		})
	}
}

func TestStalled_IsReportedIfAWorkingStandbyIsTooSmall(t *testing.T) {
	t.Parallel()
	spec := poolSpec(3, "a", "b")
	spec.Spread[1].Standby = true
	spec.Spread[1].Max = 2
	s := newSimulator(t, spec)
	s.quota["a"] = 0
	s.run(time.Hour)
	require.Equal(t, map[string]int{"b": 2}, s.readyOn())
	require.Equal(t, v1.ReasonQuotaExceeded, s.reason(v1.ConditionStalled))
}
