package planner

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestAvailable_NeedsOneReadyMember(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(3))
	for i, name := range s.names() {
		require.Equal(t, v1.ReasonEnoughReady, s.reason(v1.ConditionAvailable), "%d held", i)
		s.proxies[name].Status.Held = true
		s.run(step)
	}
	require.Equal(t, v1.ReasonTooFewReady, s.reason(v1.ConditionAvailable))
	s.scale(0)
	s.run(step)
	require.Equal(t, v1.ReasonEnoughReady, s.reason(v1.ConditionAvailable))
}

func TestHolds_ShareTheBudgetWithRollouts(t *testing.T) {
	t.Parallel()
	spec := poolSpec(4)
	spec.Rollout = noSurge
	s := startReady(t, spec)
	s.reportAll(v1.ReportSlow)
	require.Equal(t, 3, s.ready())
	s.rotate()
	s.run(4 * time.Minute)
	require.Empty(t, s.deletes)
	require.Equal(t, v1.ReasonWaitingForHolds, s.reason(v1.ConditionStalled))
	s.run(time.Hour)
	require.Equal(t, 3, s.minReady)
	s.requireComplete()
}

func TestMaxAge_IsReportedOnlyWhenItCannotBeKept(t *testing.T) {
	t.Parallel()
	for cause, disturb := range map[string]func(*simulator){
		"":                                    func(*simulator) {},
		"the pool is stalled (QuotaExceeded)": func(s *simulator) { s.quota["a"] = 8 },
		"stalled (CreateLimitReached)":        func(s *simulator) { s.spec.MaxCreatesPerHour = 10 },
		"replacements take too long":          func(s *simulator) { s.boot = 12 * time.Minute },
	} {
		spec := poolSpec(8)
		spec.Rotation.MaxAge = "20m"
		s := startReady(t, spec)
		disturb(s)
		message := ""
		for i := 0; i < 120 && message == ""; i++ {
			s.run(time.Minute)
			message = s.message(v1.ConditionMaxAgeExceeded)
		}
		require.Contains(t, message, cause)
		require.Equal(t, cause == "", message == "")
	}
}
