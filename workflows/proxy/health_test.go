package proxy

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

func TestHealth_IgnoresOtherInstance(t *testing.T) {
	f := newFixture(t)
	f.at(time.Minute, func() {
		f.SignalWorkflow(SignalHealth, HealthReport{Reason: v1.ReasonRefused, IP: "127.9.9.9"})
	})
	f.at(2*time.Minute, func() {
		require.Nil(t, f.status().Healthy)
		f.SignalWorkflow(SignalHealth, HealthReport{Reason: v1.ReasonRefused, IP: f.status().IP})
	})
	f.at(3*time.Minute, func() { require.False(t, *f.status().Healthy) })
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestHealth_UndecidedKeepsVerdict(t *testing.T) {
	f := newFixture(t)
	undecided := HealthReport{Undecided: true, Reason: v1.ReasonNoTarget, Message: "no target is configured"}
	f.at(time.Minute, func() { f.SignalWorkflow(SignalHealth, undecided) })
	f.at(time.Hour, func() {
		c := f.condition(v1.ConditionHealthy)
		require.Equal(t, v1.ConditionUnknown, c.Status)
		require.Equal(t, v1.ReasonNoTarget, c.Reason)
		require.Nil(t, f.status().Healthy)
		require.Zero(t, f.countEvents("FirstHealthyTimeout"), "an inconclusive probe suspends the deadline")
		f.SignalWorkflow(SignalHealth, HealthReport{Healthy: true, Reason: v1.ReasonHealthy})
	})
	f.at(2*time.Hour, func() {
		f.SignalWorkflow(SignalHealth, HealthReport{Undecided: true, Reason: v1.ReasonInconclusive})
	})
	f.at(3*time.Hour, func() {
		require.True(t, *f.status().Healthy, "the last verdict stands")
		f.update(UpdateReplace, "replace", ReasonInput{})
	})
	f.at(4*time.Hour, func() { require.Equal(t, v1.ReasonNotProbed, f.condition(v1.ConditionHealthy).Reason) })
	f.deleteAt(5 * time.Hour)
	f.runToEnd()
}

func (f *fixture) openProxy() (c v1.Condition, known bool) {
	return f.status().Condition(v1.ConditionOpenProxy)
}

func TestOpenProxy_SetsCondition(t *testing.T) {
	f := newFixture(t)
	open := OpenProxyReport{Status: v1.ConditionTrue, Reason: v1.ReasonOpenProxy, Message: "granted"}
	f.at(time.Minute, func() {
		elsewhere := open
		elsewhere.IP = "127.9.9.9"
		f.SignalWorkflow(SignalOpenProxy, elsewhere)
	})
	f.at(2*time.Minute, func() {
		_, known := f.openProxy()
		require.False(t, known, "the report was about another instance")
		open.IP = f.status().IP
		f.SignalWorkflow(SignalOpenProxy, open)
	})
	f.at(3*time.Minute, func() {
		c := f.condition(v1.ConditionOpenProxy)
		require.Equal(t, v1.ConditionTrue, c.Status)
		require.Equal(t, v1.ReasonOpenProxy, c.Reason)
		require.Equal(t, 1, f.countEvents(v1.ReasonOpenProxy))
		_, usable := v1.EndpointOf(v1.Proxy{Spec: f.spec, Status: f.status()})
		require.True(t, usable, "an open proxy stays in discovery")
		f.SignalWorkflow(SignalOpenProxy, open)
	})
	f.at(4*time.Minute, func() {
		require.Equal(t, 1, f.countEvents(v1.ReasonOpenProxy), "reported once")
		f.update(UpdateReplace, "replace", ReasonInput{})
	})
	f.at(time.Hour, func() {
		_, known := f.openProxy()
		require.False(t, known, "cleared with the instance")
		f.SignalWorkflow(SignalOpenProxy, OpenProxyReport{
			Status: "Perhaps", Reason: strings.Repeat("R", 2000), Message: strings.Repeat("m", 5000),
		})
	})
	f.at(2*time.Hour, func() {
		c := f.condition(v1.ConditionOpenProxy)
		require.Equal(t, v1.ConditionUnknown, c.Status, "invalid status")
		require.LessOrEqual(t, len(c.Reason), maxReasonLen+len("…"))
		require.LessOrEqual(t, len(c.Message), maxMessageLen+len("…"))
	})
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
}

func TestHealth_NewReasonKeepsTransitionTime(t *testing.T) {
	f := newFixture(t)
	var since time.Time
	f.at(time.Minute, func() { f.SignalWorkflow(SignalHealth, HealthReport{Reason: v1.ReasonUnreachable}) })
	f.at(2*time.Minute, func() { since = f.condition(v1.ConditionHealthy).LastTransitionTime })
	f.at(10*time.Minute, func() { f.SignalWorkflow(SignalHealth, HealthReport{Reason: v1.ReasonBadResponse}) })
	f.at(11*time.Minute, func() {
		c := f.condition(v1.ConditionHealthy)
		require.Equal(t, v1.ReasonBadResponse, c.Reason)
		require.Equal(t, since, c.LastTransitionTime, "it has been unhealthy all the time")
		require.Zero(t, f.countEvents(v1.ReasonBadResponse), "a proxy that flaps does not fill its timeline")
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestReplace_ChecksSubject(t *testing.T) {
	f := newFixture(t)
	f.at(time.Minute, func() {
		seen := InstanceIdentity{UID: testUID, CreatedAt: f.status().InstanceCreatedAt}
		f.UpdateWorkflow(UpdateReplace, "older", rejected(t, "another instance"), ReplaceInput{
			Of: InstanceIdentity{UID: testUID, CreatedAt: seen.CreatedAt.Add(-time.Second)},
		})
		f.UpdateWorkflow(UpdateReplace, "elsewhere", rejected(t, "another instance"), ReplaceInput{
			Of: InstanceIdentity{UID: "another", CreatedAt: seen.CreatedAt},
		})
		f.update(UpdateReplace, "this", ReplaceInput{Of: seen})
	})
	f.deleteAt(time.Hour)
	f.runToEnd()
	require.Equal(t, 2, f.backend.Calls("create"))
}

func TestReplace_AutomaticRequestsBackOff(t *testing.T) {
	f := newFixture(t)
	for i := range 20 {
		f.at(time.Duration(i)*3*time.Minute+time.Minute, func() {
			s := f.status()
			if s.ProviderID == "" {
				return // backing off
			}
			f.update(UpdateReplace, s.InstanceCreatedAt.String()+s.Since.String(), ReplaceInput{
				Of: InstanceIdentity{UID: testUID, CreatedAt: s.InstanceCreatedAt},
			})
		})
	}
	f.deleteAt(2 * time.Hour)
	f.runToEnd()
	require.Less(t, f.backend.Calls("create"), 16)
	require.Greater(t, f.backend.Calls("create"), 3, "slowed down, not stopped")
}

func TestDeadline_NotMissedByLateLoss(t *testing.T) {
	f := newFixture(t)
	f.at(2*time.Minute, func() {
		f.SignalWorkflow(SignalHealth, HealthReport{Healthy: true, Reason: v1.ReasonHealthy})
	})
	f.at(3*time.Hour, func() {
		f.backend.Lose(f.backend.Instances()[0].ID)
		f.SignalWorkflow(SignalHint, Hint{})
	})
	f.at(4*time.Hour, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		require.Zero(t, f.countEvents(v1.ReasonProvisioningTimeout))
	})
	f.deleteAt(5 * time.Hour)
	f.runToEnd()
}

func TestDeadline_NotMissedByReboot(t *testing.T) {
	f := newFixture(t)
	f.at(3*time.Hour, func() {
		f.backend.SetState(f.backend.Instances()[0].ID, providers.StateProvisioning)
		f.SignalWorkflow(SignalHint, Hint{})
	})
	f.at(3*time.Hour+time.Minute, func() {
		require.Equal(t, v1.PhaseProvisioning, f.status().Phase)
		require.Equal(t, v1.ReasonProvisioning, f.condition(v1.ConditionProvisioned).Reason)
		f.backend.Finish(f.backend.Instances()[0].ID)
	})
	f.deleteAt(4 * time.Hour)
	f.runToEnd()
}
