package proxy

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// requireInstance expects exactly one instance, built from the fixture's spec.
func (f *fixture) requireInstance(userDataDigest string) {
	f.t.Helper()
	require.Len(f.t, f.backend.Instances(), 1)
	require.Equal(f.t, SpecMark(f.spec, userDataDigest), f.backend.Instances()[0].SpecMark)
}

// plant creates an instance with the fixture's UID that the workflow does not know about.
func (f *fixture) plant(s v1.ProxySpec) {
	f.t.Helper()
	_, err := f.backend.Provider.Create(f.t.Context(), providers.CreateRequest{
		Name: providers.NameFromUID(testUID), UID: testUID, Attempt: 1, Owner: "default/a",
		SpecMark: SpecMark(s, ""), Placement: providers.Placement(s.Placement), Port: s.Port,
	})
	require.NoError(f.t, err)
}

func TestLostCreate_IsResolvedBeforeANewSecretIsUsed(t *testing.T) {
	for name, edit := range map[string]func(*fixture){
		"rotated secret": func(f *fixture) { f.writeSecret("a", "#new") },
		"new secretRef and zone": func(f *fixture) {
			f.spec.CloudInit.SecretRef, f.spec.Placement.Zone = f.writeSecret("b", "#new"), fake.Elsewhere
			f.applySpec()
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.spec.CloudInit.SecretRef = f.writeSecret("a", "#old")
			f.backend.After(providers.OpCreate, fake.Failing(providers.ErrTransient))
			f.timing.Retry.Poll = time.Hour
			f.at(30*time.Minute, func() { f.backend.Heal(); edit(f) })
			f.at(2*time.Hour, func() { f.requireInstance(v1.Digest([]byte("#new"))) })
			f.deleteAt(3 * time.Hour)
			f.runToEnd()
		})
	}
}

func TestReset_ReplacesInstanceOfAnotherSpec(t *testing.T) {
	f := newFixture(t)
	f.plant(v1.ProxySpec{Provider: "fake", Port: 8080})
	f.at(10*time.Minute, func() { f.requireInstance("") })
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestReset_FindsInstanceUnderAnotherID(t *testing.T) {
	f := newFixture(t)
	f.at(time.Minute, func() {
		f.backend.Lose(f.status().ProviderID)
		f.plant(v1.ProxySpec{Provider: "fake", Port: 3128, Placement: v1.Placement{Zone: fake.Elsewhere}})
		f.SignalWorkflow(SignalHint, Hint{})
	})
	f.at(10*time.Minute, func() { f.requireInstance("") })
	f.deleteAt(time.Hour)
	f.runToEnd()
}

func TestDelete_SurvivesFalseNotFound(t *testing.T) {
	for name, hooks := range map[string]struct{ get, list fake.Hook }{
		"once":                    {fake.Once(providers.ErrNotFound), nil},
		"once, without a listing": {fake.Once(providers.ErrNotFound), fake.Failing(providers.ErrTransient)},
		"Permanent instead":       {fake.Failing(providers.ErrPermanent), nil},
		"always":                  {fake.Failing(providers.ErrNotFound), nil},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, fake.WithSlowDelete())
			f.deleteAt(time.Minute)
			f.at(time.Minute+time.Second, func() {
				f.backend.Before(providers.OpGet, hooks.get)
				f.backend.Before(providers.OpList, hooks.list)
			})
			f.at(5*time.Minute, f.backend.FinishDeletes)
			f.runToEnd()
		})
	}
}

func TestContinueAsNew_KeepsAdoptedUID(t *testing.T) {
	f := newFixture(t)
	f.SetContinueAsNewSuggested(true)
	f.ExecuteWorkflow(WorkflowType, Input{Spec: spec, UID: "adopted-uid"})
	next, ok := errors.AsType[*workflow.ContinueAsNewError](f.GetWorkflowError())
	require.True(t, ok)
	var in Input
	require.NoError(t, converter.GetDefaultDataConverter().FromPayloads(next.Input, &in))
	require.Equal(t, "adopted-uid", in.UID)
}
