package planner

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// repairTime is the default replaceAfter plus five minutes.
const repairTime = 15 * time.Minute

func (s *simulator) message(conditionType string) string {
	c, _ := s.plan.Status.Condition(conditionType)
	return c.Message
}

func TestBlip_CostsNoMemberOfAStalledRollout(t *testing.T) {
	t.Parallel()
	for name, stall := range map[string]func(*simulator){
		"nothing is outdated": func(*simulator) {},
		"broken template":     func(s *simulator) { s.setPort(brokenPort) },
		"maxAge and expired credentials": func(s *simulator) {
			s.blocked["a"] = v1.ReasonPermanentError
			s.edit(func(spec *v1.PoolSpec) { spec.Rotation.MaxAge = "30m" })
		},
		"rotate and unreadable secret": func(s *simulator) { s.setSecret("", "unreadable"); s.rotate() },
		"rotate and spending guard": func(s *simulator) {
			s.edit(func(spec *v1.PoolSpec) { spec.MaxCreatesPerHour = 10 })
			s.rotate()
		},
	} {
		for _, outage := range []time.Duration{time.Minute, 3 * time.Hour} {
			t.Run(name+"/"+outage.String(), func(t *testing.T) {
				t.Parallel()
				s := startReady(t, poolSpec(10))
				stall(s)
				s.run(40 * time.Minute)
				old := s.snapshot().served
				s.offline = true
				s.run(outage)
				require.Zero(t, s.ready())
				require.ElementsMatch(t, old, s.snapshot().served)
				s.offline = false
				s.runUntil(time.Minute+step, func() bool { return s.ready() >= 10 })
			})
		}
	}
}

func TestOutage_FillsFromTheOtherProvider(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		rollout v1.Rollout
		api     string
	}{
		"default":             {api: v1.ReasonTransientError},
		"expired credentials": {api: v1.ReasonPermanentError},
		"only the proxies":    {},
		"no surge":            {noSurge, v1.ReasonTransientError},
		"large budget":        {rollout: v1.Rollout{MaxUnavailable: "25%"}},
		"minReady":            {v1.Rollout{MinReady: "30s"}, v1.ReasonTransientError},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			spec := poolSpec(12, "a", "b")
			spec.Rollout = tc.rollout
			s := startReady(t, spec)
			s.dead["a"], s.blocked["a"] = true, tc.api
			s.run(10 * time.Minute)
			require.Empty(t, s.creates, "members may recover until replaceAfter")
			s.runUntilReady(repairTime-10*time.Minute, 12)
			require.Len(t, s.creates, 6, "no create is wasted on the dead provider")
			s.run(step)
			require.Equal(t, v1.ReasonMembersUnhealthy, s.reason(v1.ConditionSpreadDegraded))
			require.Empty(t, s.reason(v1.ConditionStalled))
			s.run(3 * time.Hour)
			require.Equal(t, map[string]int{"b": s.ready()}, s.readyOn())
			if tc.api != "" {
				require.Equal(t, 12, s.minReady)
				require.Equal(t, 6, s.plan.Status.StrandedReplicas)
				require.Equal(t, v1.ReasonDeletesFailing, s.reason(v1.ConditionMembersStranded))
				require.Contains(t, s.message(v1.ConditionMembersStranded), "6 members on a ")
			}

			s.lose("a", false)
			s.run(2 * time.Hour)
			s.requireComplete()
			require.Equal(t, map[string]int{"a": 6, "b": 6}, s.readyOn())
		})
	}
}

func TestOutage_OperatorCannotMakeItWorse(t *testing.T) {
	t.Parallel()
	for name, act := range map[string]func(*simulator){
		"removes the provider": func(s *simulator) { s.edit(func(spec *v1.PoolSpec) { spec.Spread = spec.Spread[1:] }) },
		"rotates":              (*simulator).rotate,
		"changes the template": func(s *simulator) { s.setPort(8080) },
	} {
		for _, after := range []time.Duration{2 * time.Minute, 30 * time.Minute} {
			t.Run(name+"/"+after.String(), func(t *testing.T) {
				t.Parallel()
				s := startReady(t, poolSpec(12, "a", "b"))
				s.lose("a", true)
				s.run(after)
				act(s)
				s.run(repairTime)
				require.Equal(t, map[string]int{"b": 12}, s.readyOn())
				require.Equal(t, v1.ReasonComplete, s.reason(v1.ConditionProgressing))
			})
		}
	}
}

func TestOutage_OfASingleMemberEntryFailsOver(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(2, "a", "b"))
	s.dead["a"] = true
	s.run(2 * time.Minute)
	s.runUntilReady(repairTime, 2)
}

func TestOutage_StrandedMembersAreReportedUntilTheyRecover(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(4, "a", "b"))
	old := s.snapshot().served
	s.dead["a"], s.quota["a"], s.quota["b"] = true, 0, 2
	s.run(time.Hour)
	require.Equal(t, v1.ReasonEntryDown, s.reason(v1.ConditionMembersStranded))
	require.Equal(t, 2, s.plan.Status.StrandedReplicas)
	require.NotEmpty(t, s.reason(v1.ConditionStalled))
	s.lose("a", false)
	s.run(3 * time.Minute)
	s.requireComplete()
	require.ElementsMatch(t, old, s.snapshot().served)
}

func TestOutage_ThatMayBeOursCostsOneSurge(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(12, "a", "b"))
	s.offline = true
	for range 8 * 60 {
		s.run(time.Minute)
		require.LessOrEqual(t, len(s.proxies), 15)
		require.Len(t, s.snapshot().served, 12)
	}
	require.Less(t, len(s.creates), 2*12, "each entry backs off to one trial an hour")
	require.Contains(t, s.message(v1.ConditionStalled), "the workers' network")
	s.offline = false
	s.run(5 * time.Minute)
	s.requireComplete()
}

func TestRepair_DoesNotWaitForMembersWithAnExpiredCertificate(t *testing.T) {
	t.Parallel()
	spec := poolSpec(2)
	spec.Rollout = noSurge
	s := startReady(t, spec)
	for _, p := range s.proxies {
		p.crashed, p.Status.Certificate = true, v1.Certificate{SHA256: "00", NotAfter: s.now}
	}
	s.setSecret("", "the certificate expired")
	s.run(2 * time.Minute)
	require.Empty(t, s.deletes, "there is no certificate to replace them with")
	s.setSecret("new", "")
	s.runUntilReady(3*time.Minute, 1) // one at a time, and both well before replaceAfter
	s.runUntilReady(3*time.Minute, 2)
}

func TestRepair_ReplacesCrashedProxiesDespiteTheBreaker(t *testing.T) {
	t.Parallel()
	for _, rollout := range []v1.Rollout{{}, noSurge} {
		spec := poolSpec(2)
		spec.Rollout = rollout
		s := startReady(t, spec)
		for _, p := range s.proxies {
			p.crashed = true
		}
		s.run(time.Minute)
		s.runUntilReady(repairTime, 2)
		s.run(2 * time.Minute)
		s.requireComplete()
		require.Len(t, s.creates, 2)
	}
}

func TestRepair_IsTurnedOffByZeroReplaceAfter(t *testing.T) {
	t.Parallel()
	spec := poolSpec(3)
	spec.Rollout, spec.Template.Spec.HealthCheck.ReplaceAfter = noSurge, "0s"
	s := startReady(t, spec)
	s.dead["a"] = true
	s.run(time.Hour)
	require.Empty(t, s.creates)
	require.Zero(t, s.plan.Status.StrandedReplicas)

	s.edit(func(spec *v1.PoolSpec) { spec.Template.Spec.Provider = "b" })
	s.runUntilReady(repairTime, 3)
}

func TestRepair_FreesQuotaOnlyWithinTheBudget(t *testing.T) {
	t.Parallel()
	for unavailable, ready := range map[v1.IntOrPercent]int{"0": 3, "1": 4} {
		for _, late := range []bool{false, true} {
			spec := poolSpec(4)
			spec.Rollout.MaxUnavailable = unavailable
			s := startReady(t, spec)
			s.lateQuota = late
			s.quota["a"], s.first().crashed = 4, true
			s.run(repairTime)
			require.Equal(t, ready, s.ready(), "late: %t", late)
		}
	}
}

func TestLateFailure_KeepsItsReasonAndGainsACause(t *testing.T) {
	t.Parallel()
	s := newSimulator(t, poolSpec(2))
	s.lateQuota = true
	s.quota["a"] = 1
	s.run(5 * time.Minute)
	require.Equal(t, v1.ReasonCreateFailed, s.reason(v1.ConditionStalled), "which egressfleet_pool_phase has as a label")
	require.Equal(t, v1.ReasonQuotaExceeded, s.plan.Status.Spread[0].Cause)

	clear(s.quota)
	s.run(repairTime)
	require.Empty(t, s.state.Entries[0].Cause)
}

func TestRepair_ComesBeforeRotationUnderTheCreateLimit(t *testing.T) {
	t.Parallel()
	spec := poolSpec(10)
	spec.MaxCreatesPerHour = 10
	s := startReady(t, spec)
	s.run(2 * time.Hour)
	s.rotate()
	s.run(8 * time.Minute)
	require.Len(t, s.creates, 8)
	require.Contains(t, s.message(v1.ConditionStalled), "except for 2 kept for repairs, until 2026-01-01T03:03:00Z")
	for range 2 {
		delete(s.proxies, s.names()[0])
		s.runUntilReady(time.Minute, 10)
	}
	delete(s.proxies, s.names()[0])
	s.run(10 * time.Minute)
	require.Len(t, s.creates, 10, "a repair does not exceed the limit")
	require.Equal(t, v1.ReasonCreateLimitReached, s.reason(v1.ConditionStalled))
}

func TestRepair_PreemptedMemberStaysUntilItIsReplaced(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(4, "a", "b"))
	lost := s.first()
	s.quota[lost.Spec.Provider] = 0
	lost.preempt()
	s.run(2 * step)
	require.Len(t, s.creates, 1, "a member that cannot get an instance does not wait for replaceAfter")
	require.False(t, lost.deleting())
	s.run(2 * time.Minute)
	s.requireComplete()
}

func TestGrowth_TriesAFailingEntryAtOnce(t *testing.T) {
	t.Parallel()
	for _, from := range []int{0, 2} {
		s := startReady(t, poolSpec(2))
		s.quota["a"] = 2
		s.scale(4)
		s.runUntil(3*time.Hour, func() bool { return s.state.Entries[0].RetryAt.Sub(s.now) > 30*time.Minute })
		s.scale(from)
		s.run(2 * time.Minute)
		clear(s.quota)
		s.scale(6)
		s.run(step)
		require.Empty(t, s.reason(v1.ConditionStalled), "scale --wait would give up")
		s.runUntilReady(2*time.Minute, 6)
	}
}

func TestFailure_IsForgottenOnceNothingConfirmsIt(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(2))
	s.quota["a"] = 2
	s.scale(4)
	s.run(30 * time.Second)
	s.scale(0)
	clear(s.quota)
	s.run(maxEntryBackoff + 2*time.Minute)
	s.scale(4)
	s.run(step)
	require.Len(t, s.proxies, 4, "not one trial")
}

func TestCanary_ThatIsStuckDoesNotKeepAPoolEmpty(t *testing.T) {
	t.Parallel()
	s := startGrowing(t, poolSpec(4, "a", "b"))
	s.run(2 * step)
	s.lose("a", true)
	s.runUntilReady(time.Minute, 1)
	s.runUntilReady(v1.DefaultFirstHealthy+5*time.Minute, 4)
}

func TestNewPool_FillsUpAfterLosingHalfOfItsFirstWave(t *testing.T) {
	t.Parallel()
	s := newSimulator(t, poolSpec(4, "a", "b"))
	s.run(2 * step)
	s.lose("a", true)
	s.runUntilReady(time.Minute, 2)
	s.runUntilReady(v1.DefaultFirstHealthy+5*time.Minute, 4)
}

// The failed canary takes minutes to be deleted, or to be known as stuck.
func TestCanary_OnAFailingEntryDoesNotDelayAStandby(t *testing.T) {
	t.Parallel()
	s := startGrowing(t, standbySpec(2))
	s.quota["a"] = 0
	s.run(step)
	s.first().goneAt = s.now.Add(3 * time.Minute)
	s.runUntilReady(2*time.Minute, 2)
	s.run(time.Minute)
	require.Equal(t, v1.ReasonQuotaExceeded, s.reason(v1.ConditionSpreadDegraded))
}

func TestCanary_ThatIsHeldDoesNotKeepAPoolEmpty(t *testing.T) {
	t.Parallel()
	s := startGrowing(t, poolSpec(4))
	s.run(step)
	s.first().Status.Held = true
	s.runUntilReady(2*time.Minute, 3)
}

func TestRollout_SurvivesCredentialsThatExpireHalfway(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(12, "a", "b"))
	s.setPort(8080)
	s.run(time.Minute)
	s.blocked["a"] = v1.ReasonPermanentError
	s.run(2 * time.Hour)
	require.Equal(t, 12, s.minReady)
	require.Equal(t, 12, s.plan.Status.UpdatedReplicas)
	clear(s.blocked)
	s.run(3 * time.Hour)
	require.Equal(t, 12, s.minReady)
	s.requireComplete()
}

func TestStuckDeletes_UseUpTheSurgeOfTheirOwnEntryOnly(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(8))
	s.undeletable["a"] = true
	s.rotate()
	s.run(time.Hour)
	require.Len(t, s.proxies, 10)
	require.Equal(t, v1.ReasonWaitingForDeletes, s.reason(v1.ConditionStalled))

	s.edit(func(spec *v1.PoolSpec) { spec.Template.Spec.Provider = "b" })
	s.run(time.Hour)
	require.Equal(t, map[string]int{"b": 8}, s.readyOn())
	require.Equal(t, 8, s.minReady)
	require.Contains(t, s.message(v1.ConditionMembersStranded), "10 members on a former entry")
}

func TestLostCreates_StayWithinTheSurge(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(4))
	s.blocked["a"] = v1.ReasonTransientError
	for _, reason := range []string{v1.ReasonTransientError, v1.ReasonPermanentError, v1.ReasonPermanentError} {
		s.rotate()
		s.run(10 * time.Minute)
		s.blocked["a"] = reason
	}
	require.Len(t, s.creates, 1, "the first may have an instance that the Pool cannot see")
}

func TestListing_OldMemberStaysUntilTheGatewaysKnowTheNewOne(t *testing.T) {
	t.Parallel()
	for _, rollout := range []v1.Rollout{{}, noSurge} {
		spec := poolSpec(2)
		spec.Rollout = rollout
		s := startReady(t, spec)
		s.listingDown = true
		s.rotate()
		s.run(time.Hour)
		require.Empty(t, s.deletes)
		require.Equal(t, v1.ReasonVisibilityUnavailable, s.reason(v1.ConditionStalled))
		s.listingDown = false
		s.run(5 * time.Minute)
		s.requireComplete()
	}
}

func TestListing_IsNeededOnceBeforeAnyCreate(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(2))
	s.listingDown = true
	s.restart()
	s.run(time.Hour)
	require.Empty(t, s.creates)
	require.Equal(t, v1.ReasonVisibilityUnavailable, s.reason(v1.ConditionStalled))
}

func TestOutage_NeedsMoreThanHalfOfAnEntry(t *testing.T) {
	t.Parallel()
	s := startReady(t, standbySpec(4))
	for _, name := range s.names()[:2] {
		s.proxies[name].crashed = true
	}
	s.run(repairTime)
	require.Equal(t, map[string]int{"a": 4}, s.readyOn())
	require.Len(t, s.creates, 2)
}

func TestOutage_EndsWithTheFirstNewMemberThatWorks(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(12))
	for _, p := range s.proxies {
		p.crashed = true
	}
	s.run(time.Minute)
	s.runUntilReady(repairTime, 1)
	s.edit(func(spec *v1.PoolSpec) { spec.Spread = standbySpec(0).Spread })
	s.runUntil(repairTime, func() bool {
		require.LessOrEqual(t, len(s.proxies), 15)
		return s.ready() == 12
	})
	require.Equal(t, map[string]int{"a": 12}, s.readyOn())
}

func TestOutage_StrandedMembersTakeNoRoomAfterARotate(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(12, "a", "b"))
	s.dead["a"] = true
	s.setSecret("", "unreadable")
	s.run(repairTime)
	s.rotate()
	s.setSecret("", "")
	s.run(step)
	require.Greater(t, len(s.creates), 3, "more than the surge")
}

func TestFailure_ShowsTheLatestError(t *testing.T) {
	t.Parallel()
	s := newSimulator(t, poolSpec(1))
	for _, reason := range []string{v1.ReasonTransientError, v1.ReasonPermanentError} {
		s.blocked["a"] = reason
		s.run(3 * step)
		require.Equal(t, reason, s.reason(v1.ConditionStalled))
	}
}

func TestRepair_DeletesALostMemberBesideAHeldOne(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(3))
	s.proxies[s.names()[0]].Status.Held, s.proxies[s.names()[1]].crashed = true, true
	s.run(repairTime)
	require.Len(t, s.proxies, 3)
	require.Equal(t, 2, s.ready())
}

func TestBlip_DoesNotDelayAScaleDown(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(10))
	s.setPort(brokenPort)
	s.offline = true
	s.run(2 * time.Minute)
	s.scale(4)
	s.run(step)
	require.Len(t, s.snapshot().served, 5, "the replicas and a surge")
}

func TestStuckDeletes_StopMembersFromGoingAhead(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(6))
	s.undeletable["a"] = true
	s.first().retire()
	s.run(10 * time.Minute)
	s.edit(func(spec *v1.PoolSpec) { spec.Rollout = v1.Rollout{MaxSurge: "0", MaxUnavailable: "3"} })
	s.rotate()
	s.run(time.Hour)
	require.Equal(t, 6, s.minReady)
}
