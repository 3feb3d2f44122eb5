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

// requireInstance expects exactly one instance, built from the scene's spec.
func (sc *scene) requireInstance(userDataDigest string) {
	sc.t.Helper()
	require.Len(sc.t, sc.backend.Instances(), 1)
	require.Equal(sc.t, SpecMark(sc.spec, userDataDigest), sc.backend.Instances()[0].SpecMark)
}

// plant creates an instance of the scene's UID that the workflow knows nothing about.
func (sc *scene) plant(s v1.ProxySpec) {
	sc.t.Helper()
	_, err := sc.backend.Provider.Create(sc.t.Context(), providers.CreateRequest{
		Name: providers.NameFromUID(testUID), UID: testUID, Attempt: 1, Owner: "default/a",
		SpecMark: SpecMark(s, ""), Placement: providers.Placement(s.Placement), Port: s.Port,
	})
	require.NoError(sc.t, err)
}

func TestLostCreate_IsResolvedBeforeANewSecretIsUsed(t *testing.T) {
	for name, edit := range map[string]func(*scene){
		"rotated secret": func(sc *scene) { sc.writeSecret("a", "#new") },
		"new secretRef and zone": func(sc *scene) {
			sc.spec.CloudInit.SecretRef, sc.spec.Placement.Zone = sc.writeSecret("b", "#new"), fake.Elsewhere
			sc.applySpec()
		},
	} {
		t.Run(name, func(t *testing.T) {
			sc := newScene(t)
			sc.spec.CloudInit.SecretRef = sc.writeSecret("a", "#old")
			sc.backend.After(providers.OpCreate, fake.Failing(providers.ErrTransient))
			sc.timing.Retry.Poll = time.Hour
			sc.at(30*time.Minute, func() { sc.backend.Heal(); edit(sc) })
			sc.at(2*time.Hour, func() { sc.requireInstance(v1.Digest([]byte("#new"))) })
			sc.deleteAt(3 * time.Hour)
			sc.runs()
		})
	}
}

func TestReset_ReplacesInstanceOfAnotherSpec(t *testing.T) {
	sc := newScene(t)
	sc.plant(v1.ProxySpec{Provider: "fake", Port: 8080})
	sc.at(10*time.Minute, func() { sc.requireInstance("") })
	sc.deleteAt(time.Hour)
	sc.runs()
}

func TestReset_FindsInstanceUnderAnotherID(t *testing.T) {
	sc := newScene(t)
	sc.at(time.Minute, func() {
		sc.backend.Lose(sc.status().ProviderID)
		sc.plant(v1.ProxySpec{Provider: "fake", Port: 3128, Placement: v1.Placement{Zone: fake.Elsewhere}})
		sc.SignalWorkflow(SignalHint, Hint{})
	})
	sc.at(10*time.Minute, func() { sc.requireInstance("") })
	sc.deleteAt(time.Hour)
	sc.runs()
}

func TestDelete_SurvivesFalseNotFound(t *testing.T) {
	for name, hooks := range map[string]struct{ get, list fake.Hook }{
		"once":                    {fake.Once(providers.ErrNotFound), nil},
		"once, without a listing": {fake.Once(providers.ErrNotFound), fake.Failing(providers.ErrTransient)},
		"Permanent instead":       {fake.Failing(providers.ErrPermanent), nil},
		"always":                  {fake.Failing(providers.ErrNotFound), nil},
	} {
		t.Run(name, func(t *testing.T) {
			sc := newScene(t, fake.WithSlowDelete())
			sc.deleteAt(time.Minute)
			sc.at(time.Minute+time.Second, func() {
				sc.backend.Before(providers.OpGet, hooks.get)
				sc.backend.Before(providers.OpList, hooks.list)
			})
			sc.at(5*time.Minute, sc.backend.FinishDeletes)
			sc.runs()
		})
	}
}

func TestContinueAsNew_KeepsAdoptedUID(t *testing.T) {
	sc := newScene(t)
	sc.SetContinueAsNewSuggested(true)
	sc.ExecuteWorkflow(WorkflowType, Input{Spec: spec, UID: "adopted-uid"})
	next, ok := errors.AsType[*workflow.ContinueAsNewError](sc.GetWorkflowError())
	require.True(t, ok)
	var in Input
	require.NoError(t, converter.GetDefaultDataConverter().FromPayloads(next.Input, &in))
	require.Equal(t, "adopted-uid", in.UID)
}
