package pool

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/internal/resource"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestApply_CountsOnlyChanges(t *testing.T) {
	f := newFixture(t, 1)
	labelled := f.spec
	labelled.Template.Labels = map[string]string{"team": "shop"}
	for i, tc := range []struct {
		in         ApplyInput
		generation int64
	}{
		{ApplyInput{Spec: f.spec}, 1},
		{ApplyInput{Spec: f.spec, Labels: map[string]string{"a": "b"}}, 2},
		{ApplyInput{Spec: labelled, Labels: map[string]string{"a": "b"}}, 3},
	} {
		f.at(time.Duration(i+1)*time.Minute, func() {
			f.update(UpdateApply, f.Now().String(), tc.in, func(p v1.Pool, err error) {
				require.NoError(t, err)
				require.Equal(t, tc.generation, p.Metadata.Generation)
				require.Equal(t, tc.generation == 1, p.Settled(), "the receipt shows a change at once")
				require.Equal(t, v1.ConditionTrue, p.Status.Conditions[0].Status, "it stays Available")
			})
		})
	}
	f.runAndDelete(time.Hour)
	require.Len(t, f.changes[1].Apply, 1)
	require.Equal(t, 1, f.created)
}

func TestApply_CanGrowAndRelabelAtOnce(t *testing.T) {
	f := newFixture(t, 1)
	spec := f.spec
	spec.Replicas, spec.Template.Labels, spec.Rollout.MinReady = new(2), map[string]string{"team": "shop"}, "1m"
	f.at(time.Minute, func() { f.send(UpdateApply, ApplyInput{Spec: spec}) })
	f.at(2*time.Minute, func() { require.Equal(t, v1.PoolProgressing, f.status().Phase, "minReady applies") })
	f.runAndDelete(time.Hour)
	require.Equal(t, []int{1, 1}, []int{len(f.changes[1].Create), len(f.changes[1].Apply)})
}

func TestApply_LeavesAnEmptyPoolAvailable(t *testing.T) {
	f := newFixture(t, 0)
	f.at(time.Minute, func() {
		labelled := ApplyInput{Spec: f.spec, Labels: map[string]string{"a": "b"}}
		f.update(UpdateApply, "label", labelled, func(p v1.Pool, _ error) {
			require.Equal(t, v1.ConditionTrue, p.Status.Conditions[0].Status)
		})
	})
	f.runAndDelete(time.Hour)
}

func TestApply_WithdrawsReplacementsForAnOldMaxAge(t *testing.T) {
	f := newFixture(t, 1)
	f.spec.Rotation.MaxAge, f.spec.MaxCreatesPerHour = "10m", 1
	f.at(30*time.Minute, func() {
		labelled := ApplyInput{Spec: f.spec, Labels: map[string]string{"a": "b"}}
		f.update(UpdateApply, "keep", labelled, func(p v1.Pool, _ error) {
			_, stalled := p.Status.Condition(v1.ConditionStalled)
			_, late := p.Status.Condition(v1.ConditionMaxAgeExceeded)
			require.Equal(t, []bool{false, true}, []bool{stalled, late})
		})
	})
	f.at(31*time.Minute, func() {
		spec := f.spec
		spec.Rotation.MaxAge = "24h"
		f.send(UpdateApply, ApplyInput{Spec: spec})
	})
	f.runAndDelete(3 * time.Hour)
	require.Equal(t, 1, f.created)
}

func TestScale_ToTheSameSizeOnlyCountsAsUse(t *testing.T) {
	f := newFixture(t, 1)
	f.spec.Idle.After = "30m"
	for i, replicas := range []int{1, 3} {
		f.at(time.Duration(i+1)*20*time.Minute, func() {
			f.update(UpdateScale, f.Now().String(), ScaleInput{Scale: v1.Scale{Replicas: &replicas}}, func(p v1.Pool, _ error) {
				require.EqualValues(t, i+1, p.Metadata.Generation)
			})
		})
	}
	f.runAndDelete(time.Hour)
	require.Equal(t, 3, f.created, "it never slept")
}

func TestRotate_TakesEffectOnceAcrossRuns(t *testing.T) {
	f := newFixture(t, 2)
	rotate := func(updated int) {
		f.update(UpdateRotate, "once", RotateInput{Precondition: proxy.Precondition{IfGeneration: 1}},
			func(p v1.Pool, err error) {
				require.NoError(t, err)
				require.Equal(t, updated, p.Status.UpdatedReplicas)
			})
	}
	f.at(time.Minute, func() { rotate(0) })
	f.at(time.Hour, func() { f.send(UpdateScale, ScaleInput{Scale: v1.Scale{Replicas: new(1)}}) })
	f.at(2*time.Hour, func() { f.SignalWorkflow(SignalRenew, nil) })
	next := f.runUntilContinued(Input{Spec: f.spec})
	f.at(time.Minute, func() { rotate(1) })
	f.at(time.Hour, f.CancelWorkflow)
	require.NoError(t, f.execute(next))
	require.Equal(t, 4, f.created)
}

func TestUpdates_AreRejectedWithTheirField(t *testing.T) {
	f := newFixture(t, 1)
	f.spec.Spread = []v1.SpreadEntry{{Max: 2}}
	reject := func(name, field string, arg resource.Request) {
		f.update(name, field+name, arg, func(_ v1.Pool, err error) { require.ErrorContains(t, err, field) })
	}
	f.at(time.Minute, func() {
		placeholder := f.spec
		placeholder.Template.Spec.CloudInit.Inline = redacted()
		reject(UpdateApply, "spec.replicas", ApplyInput{})
		reject(UpdateApply, "cloudInit", ApplyInput{Spec: placeholder})
		reject(UpdateScale, "replicas", ScaleInput{})
		reject(UpdateScale, "spec.spread", ScaleInput{Scale: v1.Scale{Replicas: new(3)}})
		reject(UpdateRotate, "metadata.uid", RotateInput{Precondition: proxy.Precondition{IfUID: "other"}})
		reject(UpdateDelete, "reason", DeleteInput{SkipCleanup: true})
		f.SignalWorkflow(SignalDelete, DeleteInput{Precondition: proxy.Precondition{IfUID: "other"}})
	})
	f.at(time.Hour-time.Second, func() { require.Equal(t, v1.PoolReady, f.status().Phase) })
	f.at(time.Hour+time.Second, func() {
		reject(UpdateApply, "being deleted", ApplyInput{Spec: f.spec})
		reject(UpdateScale, "being deleted", ScaleInput{Scale: v1.Scale{Replicas: new(2)}})
		reject(UpdateRotate, "being deleted", RotateInput{})
	})
	f.runAndDelete(time.Hour)
}

func TestState_KeepsTheLatestEvents(t *testing.T) {
	t.Parallel()
	var s State
	for i := range 100 {
		s.addEvent(v1.PoolEvent{At: time.Unix(int64(i), 0)})
	}
	require.Len(t, s.Timeline, maxTimeline)
	require.EqualValues(t, 99, s.Timeline[maxTimeline-1].At.Unix())
}
