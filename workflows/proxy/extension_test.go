package proxy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/mock"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/health"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// newRetiredMember returns a member that its Pool deletes at drainStart.
func newRetiredMember(t *testing.T) *fixture {
	t.Helper()
	f := newDrainFixture(t)
	f.OnActivity(prober.AwaitFirstProbe, mock.Anything, mock.Anything).
		Return(health.Report{Healthy: true, Reason: v1.ReasonHealthy}, nil)
	f.at(drainStart, func() { f.SignalWorkflow(SignalDelete, DeleteInput{Extendable: true}) })
	return f
}

func (f *fixture) runMember() {
	f.t.Helper()
	f.ExecuteWorkflow(WorkflowType, Input{State: &State{Spec: f.spec, Pool: "shop", Generation: 1}})
	require.NoError(f.t, f.GetWorkflowError())
	require.Empty(f.t, f.backend.Instances())
}

// downloadUntil signals as a gateway does, every 30 seconds from shortly before drainFinish.
func (f *fixture) downloadUntil(last time.Duration) {
	for at := drainFinish - 10*time.Second; at <= last; at += 30 * time.Second {
		f.at(at, func() { f.SignalWorkflow(SignalExtendDrain, IdentityOf(f.proxy())) })
	}
}

func TestExtension_EndsAMinuteAfterTheLastSignal(t *testing.T) {
	const last = 50*time.Minute + 20*time.Second // beyond deadlines.delete
	f := newRetiredMember(t)
	f.downloadUntil(last)
	f.mustReach(last, func() {
		member := v1.Proxy{Metadata: v1.Metadata{Pool: "shop"}, Spec: f.spec, Status: f.status()}
		require.True(t, member.DrainExtended())
		require.Contains(t, f.condition(v1.ConditionDeleting).Message, "a response still flows")
	})
	f.expectDrainUntil(last + time.Minute)
	f.runMember()
	require.Len(t, f.details(eventDrainExtended), 1)
	require.Empty(t, f.details(v1.ReasonStuckDeleting))
	require.Equal(t, []string{"no gateway reports a response any more"}, f.details(eventDrainEnded))
}

func TestExtension_EndsAfterAnHour(t *testing.T) {
	f := newRetiredMember(t)
	f.downloadUntil(2 * time.Hour)
	f.expectDrainUntil(drainStart + time.Hour)
	f.runMember()
	require.Equal(t, []string{"the wait for responses has reached its limit"}, f.details(eventDrainEnded))
}

func TestExtension_OfAShortDrainIsShort(t *testing.T) {
	f := newRetiredMember(t)
	f.spec.DrainTimeout = "5s"
	f.at(drainStart+2*time.Second, func() { f.SignalWorkflow(SignalExtendDrain, nil) })
	f.expectDrainUntil(drainStart + 17*time.Second)
	f.runMember()
}

func TestExtension_NeverShortensADrain(t *testing.T) {
	f := newRetiredMember(t)
	f.spec.DrainTimeout = "2h"
	f.downloadUntil(3 * time.Hour)
	f.expectDrainUntil(drainStart + 2*time.Hour)
	f.runMember()
	require.Empty(t, f.details(eventDrainExtended))
}

func TestExtension_IsRefused(t *testing.T) {
	for name, before := range map[string]func(*fixture){
		"after the user's delete": func(f *fixture) { f.update(UpdateDelete, "d", DeleteInput{}) },
		"to an unhealthy member": func(f *fixture) {
			f.SignalWorkflow(SignalHealth, HealthReport{Reason: v1.ReasonNoEgress})
		},
		"to an open proxy": func(f *fixture) {
			f.SignalWorkflow(SignalOpenProxy, OpenProxyReport{Status: v1.ConditionTrue, Reason: "Open"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRetiredMember(t)
			f.at(drainStart-time.Millisecond, func() { before(f) })
			f.downloadUntil(time.Hour)
			f.expectDrainUntil(drainFinish)
			f.runMember()
			require.Equal(t, []string{"spec.drainTimeout has passed"}, f.details(eventDrainEnded))
		})
	}
}

func TestExtension_IgnoresASignalForAnotherInstance(t *testing.T) {
	f := newRetiredMember(t)
	f.at(drainFinish-10*time.Second, func() { f.SignalWorkflow(SignalExtendDrain, InstanceIdentity{UID: "other"}) })
	f.expectDrainUntil(drainFinish)
	f.runMember()
}

func TestExtension_EndsEarly(t *testing.T) {
	const at = 10*time.Minute + 3*time.Second
	for detail, end := range map[string]func(*fixture){
		"force ended the drain early":                 (*fixture).forceDelete,
		"another delete ended the wait for responses": func(f *fixture) { f.SignalWorkflow(SignalDelete, nil) },
		"the instance is no longer running": func(f *fixture) {
			f.backend.SetState(f.status().ProviderID, providers.StateTerminated)
		},
	} {
		t.Run(detail, func(t *testing.T) {
			f := newRetiredMember(t)
			f.downloadUntil(time.Hour)
			f.mustReach(at, func() { end(f) })
			f.expectDeleteBy(at + 20*time.Second)
			f.runMember()
			require.Equal(t, []string{detail}, f.details(eventDrainEnded))
		})
	}
}

func TestExtension_SurvivesARepeatedRetirement(t *testing.T) {
	const last = 10*time.Minute + 20*time.Second
	f := newRetiredMember(t)
	f.downloadUntil(last)
	f.at(8*time.Minute, func() { f.SignalWorkflow(SignalDelete, DeleteInput{Extendable: true}) })
	f.expectDrainUntil(last + time.Minute)
	f.runMember()
}
