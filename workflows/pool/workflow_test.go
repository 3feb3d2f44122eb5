package pool

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities/members"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/planner"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestRun_FillsThePoolAndThenRests(t *testing.T) {
	f := newFixture(t, 4)
	var watches, memos int
	f.at(time.Second, func() { require.Equal(t, v1.PoolProgressing, f.status().Phase) })
	f.at(time.Minute, func() {
		require.Equal(t, v1.PoolReady, f.status().Phase)
		require.EqualValues(t, 1, f.status().ObservedGeneration)
		require.Equal(t, []string{"Created", "CreatingMembers", "Complete"}, f.timeline())
		watches, memos = len(f.watches), len(f.memos)
		require.Equal(t, 4, f.memos[memos-1].Status.ReadyReplicas)
		require.True(t, f.watches[0].CheckListing)
		require.Len(t, f.watches[1].New, 4, "new members may be missing from listings for a while")
		require.Equal(t, steadyHold, f.watches[watches-1].Hold)
		require.Equal(t, busyHold, f.watches[1].Hold)
	})
	f.at(watchLease+time.Hour, func() {
		require.Len(t, f.watches, watches+1)
		require.Len(t, f.memos, memos, "an unchanged Pool writes no memo")
		require.Equal(t, start.Add(settle), f.condition(v1.ConditionAvailable).LastTransitionTime.UTC())
	})
	f.runAndDelete(watchLease + 2*time.Hour)
	require.Equal(t, 4, f.created)
}

func TestRun_WakesToRotateByAge(t *testing.T) {
	f := newFixture(t, 1)
	f.spec.Rotation.MaxAge = "1h"
	f.at(time.Hour-time.Second, func() { require.Equal(t, 1, f.created) })
	f.at(time.Hour+time.Minute, func() {
		require.Equal(t, 2, f.created)
		require.Equal(t, []string{"CreatingMembers", "DeletingMembers"}, f.timeline()[3:], "rotation is not a change")
	})
	f.runAndDelete(2 * time.Hour)
}

func TestRun_WorksInBatches(t *testing.T) {
	f := newFixture(t, planner.MaxBatch+10)
	f.spec.Rollout.MaxSurge = "100%"
	f.at(3*time.Second, func() { require.Equal(t, planner.MaxBatch+10, f.created) })
	f.runAndDelete(time.Minute)
	require.Len(t, f.changes[2].Delete, planner.MaxBatch)
	require.Len(t, f.changes[3].Delete, 10)
}

func TestRun_RepeatsFailedActivities(t *testing.T) {
	f := newFixture(t, 1)
	f.watchFailures, f.changeFailures = 2, 2
	f.at(2*time.Minute, func() { require.Equal(t, v1.PoolReady, f.status().Phase) })
	f.runAndDelete(time.Hour)
	require.Equal(t, f.changes[0], f.changes[2], "the same member")
	require.Equal(t, 1, f.created)
}

func TestRun_ReportsAMemberThatStopsBeingReady(t *testing.T) {
	f := newFixture(t, 1)
	f.at(time.Minute, func() { f.proxies[f.changes[0].Create[0].Name].Status.Healthy = new(false) })
	f.at(2*time.Minute, func() {
		require.Equal(t, v1.PoolDegraded, f.status().Phase)
		require.Equal(t, start.Add(time.Minute), f.condition(v1.ConditionAvailable).LastTransitionTime.UTC())
	})
	f.at(12*time.Minute, func() { require.Equal(t, 1, f.status().ReadyReplicas) })
	f.runAndDelete(time.Hour)
}

func TestRun_IsDegradedWhileNoMemberIsVerified(t *testing.T) {
	f := newFixture(t, 1)
	setReason := func(reason string) {
		healthy := v1.Condition{Type: v1.ConditionHealthy, Status: v1.ConditionTrue, Reason: reason}
		f.running()[0].Status.SetCondition(f.Now(), healthy)
	}
	f.at(time.Minute, func() { setReason(v1.ReasonResponding) })
	f.at(2*time.Minute, func() {
		require.Equal(t, v1.PoolDegraded, f.status().Phase)
		require.Contains(t, f.timeline(), v1.ReasonProbeTargetDown)
		f.update(UpdateApply, "label", ApplyInput{Spec: f.spec, Labels: map[string]string{"a": "b"}},
			func(p v1.Pool, err error) {
				require.NoError(t, err)
				_, unverified := p.Status.Condition(v1.ConditionMembersUnverified)
				require.True(t, unverified, "a request does not hide the condition")
			})
	})
	f.at(3*time.Minute, func() { setReason(v1.ReasonHealthy) })
	f.at(4*time.Minute, func() { require.Equal(t, v1.PoolReady, f.status().Phase) })
	f.runAndDelete(time.Hour)
}

func TestRun_StallsWhileASecretIsUnreadable(t *testing.T) {
	f := newFixture(t, 1)
	ref := &v1.SecretRef{Name: "proxy", Key: "init"}
	f.spec.Template.Spec.CloudInit.SecretRef, f.secrets.Error = ref, "missing"
	f.at(time.Minute, func() {
		require.Equal(t, ref, f.watches[0].Refs.CloudInit)
		require.Equal(t, v1.PoolStalled, f.status().Phase)
		require.Equal(t, []string{"Created", v1.ReasonSecretUnreadable}, f.timeline())
		f.secrets = members.Secrets{CloudInit: "one"}
	})
	f.at(2*time.Minute, func() {
		member := f.proxies[f.changes[0].Create[0].Name]
		member.Status.SpecHash = proxy.SpecHash(member.Spec, "one")
	})
	f.at(3*time.Minute, func() {
		require.Equal(t, 1, f.created)
		f.secrets.CloudInit = "two"
	})
	f.at(4*time.Minute, func() { require.Equal(t, 2, f.created) })
	f.runAndDelete(time.Hour)
	require.Zero(t, f.watches[len(f.watches)-1].Refs, "a deletion needs no secret")
}

func TestRun_SleepsAndIsNotAvailableOnWaking(t *testing.T) {
	f := newFixture(t, 2)
	f.spec.Idle.After = "30m"
	f.at(32*time.Minute, func() {
		require.Equal(t, v1.PoolIdle, f.status().Phase)
		require.Empty(t, f.proxies)
		f.watchHangs = true
		f.SignalWorkflow(SignalUse, nil)
	})
	f.at(33*time.Minute, func() {
		require.Equal(t, 2, f.status().DesiredReplicas)
		require.Equal(t, v1.ConditionFalse, f.condition(v1.ConditionAvailable).Status)
		f.watchHangs = false
	})
	f.runAndDelete(34 * time.Minute)
}

func TestRun_RemembersThePlacesOfItsMembersWhileItIsIdle(t *testing.T) {
	f := newFixture(t, 2)
	f.spec.Idle = v1.Idle{After: "30m", Replicas: 1}
	provider := f.spec.Template.Spec.Provider
	moveTo := func(regions ...string) (places []v1.Place) {
		for i, name := range slices.Sorted(maps.Keys(f.proxies)) {
			f.proxies[name].Status.Region = regions[i]
			places = append(places, v1.Place{Provider: provider, Region: regions[i]})
		}
		return slices.Compact(places)
	}
	published := func() []v1.Place { return f.memos[len(f.memos)-1].Status.Places }
	var want []v1.Place
	var memos int
	f.at(time.Minute, func() { // as after an upgrade
		want = moveTo("eu", "us")
		memos = len(f.memos)
	})
	f.at(30*time.Minute+time.Second, func() {
		require.Equal(t, want, f.status().Places)
		require.Len(t, f.memos, memos, "an older worker would not publish them")
	})
	f.at(2*time.Hour, func() {
		require.Len(t, f.proxies, 1)
		require.Equal(t, want, published())
		f.SignalWorkflow(SignalUse, nil)
	})
	f.at(2*time.Hour+settle/2, func() {
		require.Equal(t, v1.PoolProgressing, f.status().Phase)
		require.Equal(t, want, f.status().Places, "a client may be waiting for the second member")
		want = moveTo("asia", "asia")
	})
	f.at(2*time.Hour+time.Minute, func() { require.Equal(t, want, published()) })
	f.runAndDelete(2*time.Hour + 2*time.Minute)
}

func TestRun_KeepsThePlaceOfAMemberThatHasLostItsInstance(t *testing.T) {
	f := newFixture(t, 2)
	provider := f.spec.Template.Spec.Provider
	want := []v1.Place{{Provider: provider, Region: "eu"}, {Provider: provider, Region: "us"}}
	const lost = watchLease + 2*time.Minute
	var members []*v1.Proxy
	f.at(time.Minute, func() {
		for i, name := range slices.Sorted(maps.Keys(f.proxies)) {
			f.proxies[name].Status.Region = want[i].Region
			members = append(members, f.proxies[name])
		}
	})
	f.at(lost, func() {
		require.Equal(t, want, f.status().Places)
		members[0].Status = v1.ProxyStatus{Phase: v1.PhaseProvisioning, Since: f.Now()} // as after a preemption
	})
	f.at(lost+time.Minute, func() {
		published := f.memos[len(f.memos)-1].Status
		require.Equal(t, v1.PoolDegraded, published.Phase)
		require.Equal(t, want, published.Places)
	})
	f.runAndDelete(lost + 2*time.Minute)
}

func TestRun_ContinuesAsNewWithItsMembers(t *testing.T) {
	f := newFixture(t, 2)
	next := f.runUntilContinued(Input{Spec: f.spec})
	require.Greater(t, f.Now().Sub(start), proxy.MaxRunAge)
	f.at(time.Minute, func() {
		require.Equal(t, v1.PoolReady, f.status().Phase)
		f.CancelWorkflow()
	})
	require.NoError(t, f.execute(next))
	require.Equal(t, 2, f.created)
	require.Equal(t, "cancelled", f.changes[len(f.changes)-1].Reason)
	require.Empty(t, f.proxies)
}

func TestRenew_AbandonsThePollOfADeadWorker(t *testing.T) {
	f := newFixture(t, 1)
	f.watchHangs = true
	f.at(time.Second, func() { f.SignalWorkflow(SignalRenew, nil) })
	f.runUntilContinued(Input{Spec: f.spec})
	require.Equal(t, start.Add(time.Second), f.Now().UTC())
}

func TestRun_FinishesASinglePollBeforeItContinuesAsNew(t *testing.T) {
	f := newFixture(t, 1)
	f.SetContinueAsNewSuggested(true)
	f.runUntilContinued(Input{Spec: f.spec})
	require.Equal(t, 1, f.created, "or a run that is always due would never plan")
}

func TestDelete_ReachesAMemberThatNoWatchHasSeen(t *testing.T) {
	f := newFixture(t, 1)
	f.at(time.Millisecond, func() { f.watchFailures = 1000 })
	f.at(time.Minute, func() {
		require.Empty(t, f.proxies)
		f.watchFailures = 0
	})
	f.runAndDelete(2 * time.Second)
}

func TestDelete_WaitsForMembersWithoutARecord(t *testing.T) {
	f := newFixture(t, 0)
	f.at(time.Minute, func() {
		f.listingDown = true
		f.addMember("shop-old", f.spec.Template.Spec)
	})
	f.at(time.Hour, func() {
		require.Contains(t, f.condition(v1.ConditionDeleting).Message, "Visibility")
		f.listingDown = false
	})
	f.runAndDelete(2 * time.Minute)
}

func TestDelete_NeedsNoWatchAndPassesLaterOptionsOn(t *testing.T) {
	f := newFixture(t, 1)
	f.at(time.Minute, func() {
		f.watchFailures, f.deletesHang = 1000, true
		f.send(UpdateDelete, DeleteInput{Reason: "done"})
	})
	f.at(2*time.Minute, func() { f.send(UpdateDelete, DeleteInput{Force: true}) })
	f.at(3*time.Minute, func() { f.send(UpdateDelete, DeleteInput{Force: true}) })
	f.at(4*time.Minute, func() {
		f.watchFailures = 0
		f.proxies[f.changes[0].Create[0].Name].Status.SetCondition(start,
			v1.Condition{Type: v1.ConditionDeleting, Reason: v1.ReasonPermanentError})
		f.SignalWorkflow(SignalDelete, DeleteInput{SkipCleanup: true}) // invalid without a reason
	})
	f.at(5*time.Minute, func() {
		require.Equal(t, v1.PoolDeleting, f.status().Phase)
		require.Contains(t, f.condition(v1.ConditionDeleting).Message, "cannot be deleted (PermanentError)")
		f.send(UpdateDelete, DeleteInput{SkipCleanup: true, Reason: "gone"})
	})
	require.NoError(t, f.execute(Input{Spec: f.spec}))
	var sent []DeleteInput
	for _, c := range f.changes[1:] {
		sent = append(sent, DeleteInput{Reason: c.Reason, Force: c.Force, SkipCleanup: c.SkipCleanup})
	}
	require.Equal(t, []DeleteInput{
		{Reason: "done"}, {Reason: "deleted", Force: true}, {Reason: "gone", Force: true, SkipCleanup: true},
	}, sent)
}

func TestRun_RefusesInvalidInput(t *testing.T) {
	const template = `"template": {"spec": {"provider": "a", "port": 1}}`
	for want, input := range map[string]string{
		"spec.replicas": `{"spec": {` + template + `}}`,
		"unknown field": `{"spec": {"replicas": 1, "size": 1, ` + template + `}}`,
		"is redacted":   `{"spec": {"replicas": 1, "template": {"spec": {"cloudInit": {"inline": "` + redacted() + `"}}}}}`,
		"healthCheck.target": `{"spec": {"replicas": 1, "template": {"spec": {"provider": "a", "port": 1,
			"healthCheck": {"target": "https://a"}}}}}`,
		"cannot unmarsh": `{"spec": []}`,
	} {
		t.Run(want, func(t *testing.T) {
			f := newFixture(t, 0)
			f.ExecuteWorkflow(WorkflowType, json.RawMessage(input))
			require.ErrorContains(t, f.GetWorkflowError(), want)
		})
	}
}

func redacted() string { return v1.CloudInit{Inline: "secret"}.Redacted().Inline }

func (f *fixture) useFirstVersion() {
	f.OnGetVersion(changeID, versionFirst, versionNewest).Return(workflow.Version(versionFirst))
}

func TestVersion1_MovesOnBeforeItPlans(t *testing.T) {
	f := newFixture(t, 1)
	f.useFirstVersion()
	next := f.runUntilContinued(Input{Spec: f.spec})
	require.Empty(t, f.changes)
	require.False(t, f.watches[0].CheckListing)
	require.Equal(t, f.spec, next.State.Spec)
}

// A worker of 0.2.0 wrote no marker, and dropped the fields that it did not know.
func TestVersion1_ReplaysAnOlderWorkerAndThenTakesNewFields(t *testing.T) {
	f := newFixture(t, 1)
	f.useFirstVersion()
	for _, id := range []string{"upgrade-1", "upgrade-2", "upgrade-3", "upgrade-4"} {
		f.OnGetVersion(id, workflow.DefaultVersion, 1).Return(workflow.DefaultVersion)
	}
	f.spec.Spread, f.spec.Rollout.MinReady = []v1.SpreadEntry{{Provider: "b", Standby: true}, {}}, "1h"
	f.spec.Rotation.MaxBans = 1
	f.at(time.Minute, func() {
		require.Equal(t, v1.PoolReady, f.status().Phase)
		require.Equal(t, 1, f.status().Spread[0].ReadyReplicas)
		f.update(UpdateApply, "dropped", ApplyInput{Spec: f.spec}, func(p v1.Pool, err error) {
			require.NoError(t, err)
			require.EqualValues(t, 1, p.Metadata.Generation)
		})
	})
	f.at(2*time.Minute, func() { f.send(UpdateApply, ApplyInput{Spec: f.spec}) })
	next := f.runUntilContinued(Input{State: &State{
		Spec: f.spec, Generation: 1, Planner: planner.State{Change: v1.ReasonScaling},
	}})
	require.Equal(t, f.spec, next.State.Spec)

	f.at(61*time.Minute, func() {
		require.Zero(t, f.status().Spread[0].Replicas, "it has left the standby entry")
		f.CancelWorkflow()
	})
	require.NoError(t, f.execute(next))
}

func TestRun_ReplacesMembersWhenTheContentOfAnySecretChanges(t *testing.T) {
	before := members.Secrets{CloudInit: "init", Login: "login", Certificate: "certificate"}
	for name, change := range map[string]func(*members.Secrets){
		"none":        func(*members.Secrets) {},
		"cloud-init":  func(s *members.Secrets) { s.CloudInit = "new" },
		"login":       func(s *members.Secrets) { s.Login = "new" },
		"certificate": func(s *members.Secrets) { s.Certificate = "new" },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, 1)
			f.secrets = before
			template := &f.spec.Template.Spec
			template.CloudInit.SecretRef = &v1.SecretRef{Name: "proxy", Key: "init"}
			template.AuthRef = &v1.SecretRef{Name: "proxy", Key: "login"}
			template.TLS = &v1.SecretRef{Name: "proxy", Key: "certificate"}
			f.at(5*time.Second, func() {
				member := f.proxies[f.changes[0].Create[0].Name]
				member.Status.SpecHash = proxy.SpecHash(member.Spec, before.CloudInit)
				member.Status.LoginDigest = before.Login
				member.Status.Certificate = v1.Certificate{SHA256: before.Certificate, NotAfter: start.AddDate(1, 0, 0)}
			})
			f.at(time.Minute, func() {
				require.Equal(t, 1, f.created, "the member has the wanted content")
				change(&f.secrets)
			})
			f.runAndDelete(time.Hour)
			require.Equal(t, f.secrets != before, f.created == 2)
		})
	}
}
