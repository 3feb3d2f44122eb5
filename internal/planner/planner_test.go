package planner

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var noSurge = v1.Rollout{MaxSurge: "0", MaxUnavailable: "1"}

func TestRotation_StaggersMembersCreatedTogether(t *testing.T) {
	t.Parallel()
	spec := poolSpec(10)
	spec.Rotation.MaxAge = "1h"
	s := startReady(t, spec)
	require.Equal(t, s.now.Add(4*time.Minute), s.plan.Status.NextRotationAt)
	for range 5 * 60 {
		s.run(time.Minute)
		require.GreaterOrEqual(t, s.minReady, 10)
		for _, p := range s.proxies {
			if p.ready() {
				require.Less(t, s.now.Sub(p.Metadata.CreatedAt), time.Hour+2*time.Minute, "maxAge plus a boot")
			}
		}
	}
	require.Len(t, s.creates, 50)
	for i := 1; i < len(s.creates); i++ {
		require.Equal(t, 6*time.Minute, s.creates[i].Sub(s.creates[i-1]))
	}
}

func TestRotation_LetsASlowMemberFinishStarting(t *testing.T) {
	t.Parallel()
	spec := poolSpec(1)
	spec.Rotation.MaxAge = "1m"
	s := newSimulator(t, spec)
	s.boot = 5 * time.Minute
	s.run(6 * time.Minute)
	require.Equal(t, 1, s.ready())
	require.Empty(t, s.deletes)
}

func TestRotate_ReplacesEveryMemberOnce(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(10))
	old := s.names()
	s.rotate()
	s.run(step)
	require.Equal(t, v1.ReasonRollingOut, s.reason(v1.ConditionProgressing))
	require.Len(t, s.creates, 3, "25% rounds up")
	s.run(time.Hour)
	s.requireComplete()
	require.Equal(t, 10, s.minReady)
	require.Len(t, s.creates, 10)
	require.NotContains(t, old, s.first().Metadata.Name)
}

func TestRollout_BrokenTemplateCostsNoReadyMember(t *testing.T) {
	t.Parallel()
	for _, unavailable := range []v1.IntOrPercent{"", "50%"} {
		spec := poolSpec(10)
		spec.Rollout.MaxUnavailable = unavailable
		s := startReady(t, spec)
		s.setPort(brokenPort)
		for range 8 * 6 {
			s.run(10 * time.Minute)
			require.Equal(t, 10, s.minReady)
			require.LessOrEqual(t, s.count(func(p *simProxy) bool { return p.Spec.Port == brokenPort }), 3)
		}
		require.Equal(t, v1.ReasonMembersNotReady, s.reason(v1.ConditionStalled))
		require.Less(t, len(s.creates), 16, "about one trial an hour")

		s.setPort(3128)
		s.creates = nil
		s.run(time.Minute)
		s.requireComplete()
		require.Empty(t, s.creates, "reverting keeps the old members")
	}
}

func TestRollout_TriesAChangedTemplateOnTheSurgeOfAnEmptyPool(t *testing.T) {
	t.Parallel()
	s := startGrowing(t, poolSpec(20))
	s.run(step)
	require.Len(t, s.proxies, 5)
}

func TestNewPool_StartsInOneWaveAndAddsLittleIfThatFails(t *testing.T) {
	t.Parallel()
	spec := poolSpec(20)
	spec.Template.Spec.Port = brokenPort
	s := newSimulator(t, spec)
	s.run(step)
	require.Len(t, s.proxies, 20)
	for range 360 {
		s.run(step)
		require.LessOrEqual(t, len(s.proxies), 21, "one trial at a time")
	}
	require.Equal(t, v1.ReasonMembersNotReady, s.reason(v1.ConditionStalled))
	s.setPort(3128)
	s.run(5 * time.Minute)
	s.requireComplete()

	s.scale(0)
	s.run(2 * time.Minute)
	s.scale(20)
	s.run(step)
	require.Len(t, s.proxies, 20, "the template is still known to work")
}

func TestRollout_WithoutSurgeNeverExceedsReplicas(t *testing.T) {
	t.Parallel()
	spec := poolSpec(5)
	spec.Rollout = noSurge
	s := startReady(t, spec)
	s.setPort(8080)
	for range 100 {
		s.run(step)
		require.LessOrEqual(t, len(s.proxies), 5)
		require.GreaterOrEqual(t, s.ready(), 4)
	}
	s.requireComplete()

	s.setPort(brokenPort)
	s.run(6 * time.Hour)
	require.Equal(t, 4, s.minReady, "a broken template costs only maxUnavailable")
}

func TestRollout_NoMemberGoesAheadOfAReplacementThatCannotBeCreated(t *testing.T) {
	t.Parallel()
	for name, obstruct := range map[string]func(*simulator){
		"spending guard":    func(s *simulator) { s.spec.MaxCreatesPerHour = 5 },
		"unreadable secret": func(s *simulator) { s.setSecret("", "unreadable") },
		"failing entry": func(s *simulator) {
			s.quota["a"] = 5
			s.scale(6)
			s.run(5 * time.Minute)
			s.scale(5)
		},
	} {
		spec := poolSpec(5)
		spec.Rollout = noSurge
		s := startReady(t, spec)
		obstruct(s)
		s.edit(func(spec *v1.PoolSpec) { spec.Rotation.MaxAge = "10m" })
		s.run(30 * time.Minute)
		require.Equal(t, 5, s.minReady, name)
		require.NotEmpty(t, s.reason(v1.ConditionStalled), name)
	}
}

func TestRollout_UsesMaxUnavailable(t *testing.T) {
	t.Parallel()
	spec := poolSpec(10)
	spec.Rollout = v1.Rollout{MaxSurge: "1", MaxUnavailable: "3"}
	s := startReady(t, spec)
	s.rotate()
	s.run(time.Hour)
	require.Equal(t, 7, s.minReady)
	s.requireComplete()
}

func TestRollout_FollowsSecrets(t *testing.T) {
	t.Parallel()
	s := newSimulator(t, poolSpec(4))
	s.setSecret("one", "")
	s.run(2 * time.Minute)

	s.setSecret("", "the secret is empty")
	s.rotate()
	s.run(time.Hour)
	require.Equal(t, v1.ReasonSecretUnreadable, s.reason(v1.ConditionStalled))
	require.Len(t, s.creates, 4)
	require.Empty(t, s.deletes)
	s.setSecret("one", "")
	s.run(time.Hour)

	s.setSecret("two", "")
	s.run(time.Hour)
	s.requireComplete()
	require.Equal(t, 4, s.minReady)
	require.Equal(t, 4, s.count(func(p *simProxy) bool { return p.Status.SpecHash == "two" }))
}

func TestRollout_AppliesLabelsAndSettingsInPlace(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(3))
	s.edit(func(spec *v1.PoolSpec) {
		spec.Template.Labels, spec.Template.Spec.DrainTimeout = map[string]string{"team": "shop"}, "5s"
	})
	s.run(time.Minute)
	s.requireComplete()
	require.Empty(t, s.creates)
	require.Equal(t, v1.Duration("5s"), s.first().Spec.DrainTimeout)

	s.edit(func(spec *v1.PoolSpec) { spec.Template.Spec.HealthCheck.Target = "example.com:443" })
	s.run(time.Hour)
	require.Len(t, s.creates, 3, "a wrong target would take every member out at once, so it rolls")
}

func TestRollout_LeavesHeldMemberAlone(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(4))
	held := s.first()
	held.Status.Held = true
	s.setPort(8080)
	s.run(time.Hour)
	require.Contains(t, s.proxies, held.Metadata.Name)
	require.Len(t, s.proxies, 4)
	require.Equal(t, v1.ReasonComplete, s.reason(v1.ConditionProgressing))

	held.Status.Held = false
	s.run(time.Hour)
	s.requireComplete()
}

func TestRetiring_ReplacesEachMemberOnceWithinTheBudget(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(10))
	old := s.names()
	for range 20 {
		for _, name := range old {
			if p := s.proxies[name]; p != nil {
				p.retire()
				s.banned[p.Status.IP] = true
			}
		}
		s.run(time.Minute)
		require.GreaterOrEqual(t, s.minReady, 10)
	}
	s.requireComplete()
	require.Len(t, s.creates, 10)
}

func TestExits_BannedExitIsRetriedThenReported(t *testing.T) {
	t.Parallel()
	spec := poolSpec(3)
	spec.Rollout = noSurge
	s := startReady(t, spec)
	exit := s.first().Status.IP
	s.exit, s.banned[exit] = func(int) string { return exit }, true
	s.first().retire()
	s.run(5 * time.Hour)
	s.requireComplete()
	require.Len(t, s.creates, 1+maxExitRetries)
	c, _ := s.plan.Status.Condition(v1.ConditionExitsReused)
	require.Equal(t, v1.ReasonRetriesExhausted, c.Reason)
	require.Contains(t, c.Message, exit)
}

func TestExits_PreemptedMemberIsCheckedForBansOnly(t *testing.T) {
	t.Parallel()
	for _, banned := range []bool{false, true} {
		s := startReady(t, poolSpec(3))
		member, fresh := s.first(), s.exit
		exit := member.Status.IP
		s.banned[exit], s.exit = banned, func(n int) string {
			if n == 4 {
				return exit
			}
			return fresh(n)
		}
		member.preempt()
		s.state, _ = Next(s.state, s.target(), s.changes(), s.now) // sees it without an instance
		s.run(time.Hour)
		s.requireComplete()
		require.Equal(t, banned, member.deleting())
	}
}

func TestExits_JustReleasedExitIsRetried(t *testing.T) {
	t.Parallel()
	for wait, creates := range map[time.Duration]int{2 * time.Minute: 2, releasedFor + 2*time.Minute: 1} {
		s := startReady(t, poolSpec(1))
		released, fresh := s.first().Status.IP, s.exit
		s.scale(0)
		s.run(wait)
		s.exit = func(n int) string {
			if n == 2 {
				return released
			}
			return fresh(n)
		}
		s.scale(1)
		s.run(10 * time.Minute)
		s.requireComplete()
		require.Len(t, s.creates, creates)
		require.Empty(t, s.reason(v1.ConditionExitsReused))
	}
}

func TestExits_SharedExitIsReportedNotRetried(t *testing.T) {
	t.Parallel()
	s := newSimulator(t, poolSpec(4))
	s.exit, s.banned["192.0.2.1"] = func(int) string { return "192.0.2.1" }, true
	s.run(2 * time.Minute)
	s.rotate()
	s.run(time.Hour)
	s.requireComplete()
	require.Len(t, s.creates, 8)
	require.Equal(t, 1, s.plan.Status.DistinctExitIPs)
	require.Equal(t, v1.ReasonSharedExit, s.reason(v1.ConditionExitsReused))

	for _, replicas := range []int{0, 1} {
		s.scale(replicas)
		s.run(5 * time.Minute)
	}
	require.Len(t, s.creates, 9, "the exit is still known to be shared")
}

func TestScale_GrowingDeletesNothing(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(10))
	s.boot = 12 * time.Minute
	s.scale(30)
	s.run(time.Minute)
	require.Equal(t, v1.ReasonScaling, s.reason(v1.ConditionProgressing))
	s.run(time.Hour)
	s.requireComplete()
	require.Len(t, s.creates, 20)
	require.Empty(t, s.deletes)
}

func TestScale_ShrinkingKeepsTheSpread(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(9, "a", "b", "c"))
	s.scale(3)
	s.run(step)
	require.Equal(t, map[string]int{"a": 1, "b": 1, "c": 1}, s.readyOn())
	s.run(time.Hour)
	require.Empty(t, s.creates)
}

func TestScale_RemovesUnreadyThenBannedThenOldest(t *testing.T) {
	t.Parallel()
	s := newSimulator(t, poolSpec(0))
	var byAge []*simProxy
	for n := 1; n <= 4; n++ {
		s.scale(n)
		s.run(time.Minute)
		byAge = append(byAge, s.proxies[s.state.Members[n-1].Name])
	}
	byAge[3].crashed, s.banned[byAge[2].Status.IP] = true, true
	s.runUntilReady(2*time.Minute, 3)
	for i, victim := range []*simProxy{byAge[3], byAge[2], byAge[0]} {
		s.scale(3 - i)
		s.run(step)
		require.Equal(t, v1.PhaseDeleting, victim.Status.Phase, i)
		require.Len(t, s.deletes, i+1)
		require.Equal(t, victim.Metadata.Name+": scaled down", s.plan.Events[0].Detail)
	}
}

func TestSpread_FollowsWeightsAndMax(t *testing.T) {
	t.Parallel()
	spec := poolSpec(12, "a", "b")
	spec.Spread[0].Weight, spec.Spread[0].Max = 2, 15
	s := startReady(t, spec)
	require.Equal(t, map[string]int{"a": 8, "b": 4}, s.readyOn())
	s.scale(30)
	s.run(time.Minute)
	require.Equal(t, map[string]int{"a": 15, "b": 15}, s.readyOn())
}

func TestSpread_FailsOverAndRebalancesSlowly(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*simulator){
		v1.ReasonQuotaExceeded:  func(s *simulator) { s.quota["a"] = 0 },
		v1.ReasonPermanentError: func(s *simulator) { s.blocked["a"] = v1.ReasonPermanentError },
		v1.ReasonTransientError: func(s *simulator) { s.blocked["a"] = v1.ReasonTransientError },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSimulator(t, poolSpec(12, "a", "b"))
			fault(s)
			s.run(3 * time.Minute)
			require.Equal(t, map[string]int{"b": 12}, s.readyOn())
			require.Empty(t, s.reason(v1.ConditionStalled))
			require.Equal(t, name, s.reason(v1.ConditionSpreadDegraded))
			require.Contains(t, s.plan.Status.Spread[0].Message, "refused by a")
			s.run(3 * time.Hour)
			require.Equal(t, 12, s.instances, "trials must not replace working members")

			clear(s.quota)
			clear(s.blocked)
			s.creates = nil
			s.run(2 * time.Hour)
			s.requireComplete()
			require.Equal(t, 12, s.minReady)
			require.Equal(t, map[string]int{"a": 6, "b": 6}, s.readyOn())
			require.Empty(t, s.reason(v1.ConditionSpreadDegraded))
			for i := 1; i < len(s.creates); i++ {
				require.GreaterOrEqual(t, s.creates[i].Sub(s.creates[i-1]), rebalanceInterval)
			}
		})
	}
}

func TestSpread_BlockedProviderDoesNotUseUpTheSurge(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(2, "a", "b"))
	s.blocked["a"] = v1.ReasonPermanentError
	s.scale(20)
	s.run(5 * time.Minute)
	require.Equal(t, map[string]int{"a": 1, "b": 19}, s.readyOn())
	require.Equal(t, 9, s.plan.Status.DeletingReplicas, "the failed members cannot be deleted yet")
}

func TestSpread_OnlyEntryOutOfQuotaStalls(t *testing.T) {
	t.Parallel()
	s := newSimulator(t, poolSpec(10))
	s.quota["a"] = 6
	s.run(time.Hour)
	require.Equal(t, 6, s.ready())
	require.Equal(t, v1.ReasonQuotaExceeded, s.reason(v1.ConditionStalled))
	require.Equal(t, v1.ReasonTooFewReady, s.reason(v1.ConditionAvailable))
	clear(s.quota)
	s.run(time.Minute)
	s.requireComplete()
}

func TestSpread_ReplacesDudOnEntryAtItsMax(t *testing.T) {
	t.Parallel()
	spec := poolSpec(2, "a")
	spec.Spread[0].Max = 2
	s := startReady(t, spec)
	delete(s.proxies, s.names()[0])
	s.run(2 * step)
	s.proxies[s.state.Members[1].Name].readyAt = s.now.Add(24 * time.Hour)
	s.run(20 * time.Minute)
	s.requireComplete()
	require.Len(t, s.creates, 2)
}

func TestSpendingGuard_LimitsCreatesInAnyHour(t *testing.T) {
	t.Parallel()
	spec := poolSpec(10)
	spec.Rotation.MaxAge, spec.MaxCreatesPerHour = "10m", 15
	s := newSimulator(t, spec)
	s.run(30 * time.Minute)
	require.Equal(t, v1.ReasonCreateLimitReached, s.reason(v1.ConditionStalled))
	s.run(5 * time.Hour)
	require.Equal(t, 10, s.minReady)
	require.Greater(t, len(s.creates), 4*15, "creating resumes")
	for i := 15; i < len(s.creates); i++ {
		require.GreaterOrEqual(t, s.creates[i].Sub(s.creates[i-15]), time.Hour)
	}
}

func TestSpendingGuard_OfOneStillAllowsRotation(t *testing.T) {
	t.Parallel()
	spec := poolSpec(1)
	spec.MaxCreatesPerHour = 1
	s := startReady(t, spec)
	s.rotate()
	s.run(2 * time.Hour)
	s.requireComplete()
}

func TestSpendingGuard_DefaultFollowsSizeAndRotation(t *testing.T) {
	t.Parallel()
	spec := poolSpec(20)
	spec.Rotation.MaxAge = "30m"
	s := newSimulator(t, spec)
	s.run(time.Minute)
	s.requireComplete()
	require.Equal(t, 140, s.plan.Status.MaxCreatesPerHour)
	s.scale(2)
	s.run(time.Minute)
	require.Equal(t, 140, s.plan.Status.MaxCreatesPerHour, "the earlier creates still count")
	s.run(2 * time.Hour)
	require.Equal(t, 24, s.plan.Status.MaxCreatesPerHour)
}

func TestTakeBack_KeepsAdoptedMembers(t *testing.T) {
	t.Parallel()
	spec := poolSpec(5)
	spec.Template.Labels = map[string]string{"team": "shop"}
	spec.Template.Spec.HealthCheck.Target = "example.com:443"
	s := startReady(t, spec)
	for _, p := range s.proxies {
		p.Metadata.Labels, p.Spec = nil, v1.ProxySpec{Provider: "a", Port: 3128}
		p.Status.SetCondition(s.now, v1.Condition{Type: v1.ConditionAdopted})
	}
	s.state = State{}
	s.run(time.Minute)
	s.requireComplete()
	require.Empty(t, s.creates)
	require.Equal(t, "example.com:443", s.first().Spec.HealthCheck.Target)
}

func TestMigration_KeepsMembersThatServedUnderVersion1(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(3))
	s.edit(func(spec *v1.PoolSpec) { spec.Template.Spec.Port, spec.Rollout.MinReady = brokenPort, "1h" })
	s.first().preempt()
	s.offline = true
	s.run(2 * time.Minute)
	s.state.Format, s.state.Listed = 0, false
	for i, m := range s.state.Members {
		preempted := m.State == Starting && m.served()
		s.state.Members[i] = Member{Observation: m.Observation, Created: m.Created, ExitChecked: preempted}
	}
	s.listingDown = true
	s.continueAsNew()
	s.run(time.Minute)
	require.Empty(t, s.deletes)
	require.True(t, s.state.Listed)
	require.Equal(t, 3, newRound(s.state, s.target(), s.now).count((*Member).established))
}

func TestRecord_HoldsOnlyWhatChanged(t *testing.T) {
	t.Parallel()
	member := func(name string, created int64) Member {
		return Member{Observation: Observation{Name: name}, Created: created}
	}
	before := State{
		Members: []Member{member("a", 1), member("b", 1), member("c", 1)}, Released: []Release{{"x", 1}, {"y", 2}},
	}
	after := State{
		Members: []Member{member("b", 2), member("c", 1), member("d", 1)}, Released: []Release{{"y", 2}, {"z", 3}}, Named: 4,
	}
	const stored = `{"plan": {"more": true}, "forgotten": ["a"], "expired": 1, "state": {"named": 4,
		"members": [{"name": "b", "entry": "", "template": "", "created": 2},
			{"name": "d", "entry": "", "template": "", "created": 1}],
		"released": [{"exit": "z", "at": 3}]}}`
	raw, err := json.Marshal(NewRecord(before, after, Plan{More: true}))
	require.NoError(t, err)
	require.JSONEq(t, stored, string(raw))
	var record Record
	require.NoError(t, json.Unmarshal([]byte(stored), &record))
	require.Equal(t, after, record.Apply(before))
	require.Equal(t, "a", before.Members[0].Name)
}

func TestNext_PlansNothingFromIncompleteChanges(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(5))
	s.state = State{}
	changes := s.changes()
	changes.Reports, changes.Incomplete = changes.Reports[:2], true
	state, plan := Next(s.state, s.target(), changes, s.now)
	require.Len(t, state.Members, 2)
	require.Empty(t, plan.Create)
	require.True(t, plan.More)
}

func TestNext_IsPure(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(6, "a", "b"))
	s.scale(3)
	s.rotate()
	delete(s.proxies, s.names()[0])
	before, err := json.Marshal(s.state)
	require.NoError(t, err)
	state, plan := Next(s.state, s.target(), s.changes(), s.now)
	after, err := json.Marshal(s.state)
	require.NoError(t, err)
	require.JSONEq(t, string(before), string(after))
	stateAgain, planAgain := Next(s.state, s.target(), s.changes(), s.now)
	require.Equal(t, state, stateAgain)
	require.Equal(t, plan, planAgain)
}

func TestState_StaysBelowPayloadLimitAtFullSurge(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates a very large Pool")
	}
	t.Parallel()
	spec := poolSpec(v1.MaxReplicas)
	spec.Rollout.MaxSurge = "100%"
	s := newSimulator(t, spec)
	s.setSecret("one", "")
	s.run(2 * time.Minute)
	require.Equal(t, MaxBatch, slices.IndexFunc(s.creates, s.creates[0].Before))
	s.rotate()
	s.run(time.Minute)
	require.Len(t, s.state.Members, 2*v1.MaxReplicas)
	for i := range s.state.Members {
		m := &s.state.Members[i]
		m.Name, m.UID, m.Exit = strings.Repeat("n", 63), strings.Repeat("u", 36), strings.Repeat("e", 39)
		m.Unverified = v1.ReasonInconclusive
	}
	raw, err := json.Marshal(s.state)
	require.NoError(t, err)
	require.Less(t, len(raw), 800<<10, "the spec may take another 900 KiB of Temporal's 2 MiB")
}

// The hashes are stored. Different ones would replace the members of every Pool.
func TestRevision_IsStable(t *testing.T) {
	t.Parallel()
	spec := v1.ProxySpec{
		Provider: "gcp", Port: 3128, Placement: v1.Placement{Zone: "a"}, CloudInit: v1.CloudInit{Inline: "#cloud-config"},
		AuthRef: &v1.SecretRef{Name: "login", Key: "value"}, DrainTimeout: "60s",
	}
	want := Revision{Entry: "81s3yGde", Template: "dw8zu7Ox", Check: "uBOz4aPL", Settings: "yhrX_3Iy"}
	require.Equal(t, want, revisionOf(spec, map[string]string{"team": "shop"}))
	require.Equal(t, revisionOf(spec, nil), revisionOf(spec.Redacted(), map[string]string{}))
}

func TestReportOf_ContentCoversEverySecret(t *testing.T) {
	t.Parallel()
	member := v1.Proxy{Status: v1.ProxyStatus{SpecHash: "a", LoginDigest: "b", Certificate: v1.Certificate{SHA256: "c"}}}
	before := ReportOf(member, time.Time{}).Revision
	require.Equal(t, ContentHash("a", "b", "c"), before.Content)
	for name, change := range map[string]func(*v1.ProxyStatus){
		"cloud-init":  func(s *v1.ProxyStatus) { s.SpecHash = "new" },
		"login":       func(s *v1.ProxyStatus) { s.LoginDigest = "new" },
		"certificate": func(s *v1.ProxyStatus) { s.Certificate.SHA256 = "new" },
	} {
		changed := member
		change(&changed.Status)
		require.False(t, ReportOf(changed, time.Time{}).RunsSameAs(before), name)
	}
}

func TestReportOf_HasACauseOnlyForCreateFailed(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]string{
		v1.ReasonCreateFailed:  v1.ReasonQuotaExceeded,
		v1.ReasonQuotaExceeded: "",
		v1.ReasonProvisioning:  "",
	} {
		member := v1.Proxy{Status: v1.ProxyStatus{
			Phase:      v1.PhaseProvisioning,
			Conditions: []v1.Condition{{Type: v1.ConditionProvisioned, Status: v1.ConditionFalse, Reason: reason}},
			Failure:    &v1.Failure{Operation: v1.FailedCreate, Reason: v1.ReasonQuotaExceeded},
		}}
		require.Equal(t, want, ReportOf(member, time.Time{}).Cause, reason)
	}
}

func TestCreate_GivesItsReason(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*simulator){
		"to reach a size of 5":                          func(s *simulator) { s.scale(5) },
		"replacement: the template or a secret changed": func(s *simulator) { s.setPort(8080) },
		"replacement: bad health or bans":               func(s *simulator) { s.first().retire() },
		"to reach a size of 5, and as a replacement: rotate request": func(s *simulator) {
			s.scale(5)
			s.rotate()
		},
	} {
		s := startReady(t, poolSpec(4))
		change(s)
		s.round(s.changes())
		require.Equal(t, want, s.plan.CreateReason)
	}
}
