package proxy

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

const inline = "#cloud-config\npassword: hunter2\n"

func inlineSpec() v1.ProxySpec {
	s := spec
	s.CloudInit.Inline = inline
	return s
}

// plantOrphan creates an instance without a workflow and returns the input that adopts it.
func (f *fixture) plantOrphan(s v1.ProxySpec) (id string, in Input) {
	f.t.Helper()
	state := State{Spec: s}
	inst := providers.Instance{
		ID: fake.ID(providers.NameFromUID("life-before")), UID: "life-before", Installation: fake.DefaultInstallation,
		Owner: "default/a", SpecMark: SpecMark(s, state.userData()), State: providers.StateRunning, IP: "127.0.0.9",
	}
	f.backend.Plant(inst)
	in, err := FromMark("fake", inst.UID, inst.ID, inst.SpecMark)
	require.NoError(f.t, err)
	return inst.ID, in
}

// runAdopted is like runToEnd for the given input.
func (f *fixture) runAdopted(in Input) {
	f.t.Helper()
	f.ExecuteWorkflow(WorkflowType, in)
	require.True(f.t, f.IsWorkflowCompleted())
	require.NoError(f.t, f.GetWorkflowError())
	require.Empty(f.t, f.backend.Instances())
}

func TestAdopt_KeepsInstance(t *testing.T) {
	f := newFixture(t)
	id, in := f.plantOrphan(spec)
	f.at(time.Hour, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		require.Equal(t, id, f.status().ProviderID)
		require.Equal(t, v1.ReasonFromMarks, f.condition(v1.ConditionAdopted).Reason)
		require.Equal(t, v1.ReasonFromMarks, f.timeline()[0].Reason)
		require.Zero(t, f.backend.Calls(providers.OpCreate))
		require.Zero(t, f.backend.Calls(providers.OpDelete))
	})
	f.deleteAt(2 * time.Hour)
	f.runAdopted(in)
	require.Zero(t, f.backend.Calls(providers.OpCreate))
}

func TestAdopt_RecreatesLostInstanceWithSameUID(t *testing.T) {
	f := newFixture(t)
	id, in := f.plantOrphan(spec)
	f.backend.Lose(id)
	f.at(time.Hour, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
	f.deleteAt(2 * time.Hour)
	f.runAdopted(in)
	creates := f.backend.Requests()
	require.Len(t, creates, 1)
	require.Equal(t, "life-before", creates[0].UID)
	require.Greater(t, creates[0].Attempt, 1_000_000, "attempt numbers must not be reused")
	require.Equal(t, providers.OpGet, f.backend.Recorded()[0].Op, "Get must come first")
}

func TestAdopt_BlocksWithoutCloudInit(t *testing.T) {
	for name, lose := range map[string]func(*fixture, string){
		"lost":       func(f *fixture, id string) { f.backend.Lose(id) },
		"stopped":    func(f *fixture, id string) { f.backend.SetState(id, providers.StateStopped) },
		"terminated": func(f *fixture, id string) { f.backend.SetState(id, providers.StateTerminated) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			id, in := f.plantOrphan(inlineSpec())
			lose(f, id)
			before := len(f.backend.Instances())
			f.at(3*time.Hour, func() {
				require.Equal(t, v1.PhaseBlocked, f.status().Phase)
				c := f.condition(v1.ConditionProvisioned)
				require.Equal(t, v1.ReasonCloudInitUnknown, c.Reason)
				require.Contains(t, c.Message, "apply the spec again")
				require.Equal(t, v1.ReasonCloudInitUnknown, f.condition(v1.ConditionAdopted).Reason)
				require.Zero(t, f.backend.Calls(providers.OpCreate))
				require.Zero(t, f.backend.Calls(providers.OpDelete), "the instance may recover")
				require.Len(t, f.backend.Instances(), before)
				f.update(UpdateApply, "again", ApplyInput{Spec: inlineSpec()})
			})
			f.at(4*time.Hour, func() {
				require.Equal(t, v1.PhaseRunning, f.status().Phase)
				_, present := f.status().Condition(v1.ConditionAdopted)
				require.False(t, present)
			})
			f.deleteAt(5 * time.Hour)
			f.runAdopted(in)
			require.Len(t, f.backend.Requests(), 1)
			require.Equal(t, inline, string(f.backend.Requests()[0].CloudInit))
		})
	}
}

func TestAdopt_BlockedProxyCanBeDeleted(t *testing.T) {
	f := newFixture(t)
	id, in := f.plantOrphan(inlineSpec())
	f.backend.SetState(id, providers.StateStopped)
	f.deleteAt(time.Hour)
	f.runAdopted(in)
	require.Zero(t, f.backend.Calls(providers.OpCreate))
}

func TestAdopt_Apply(t *testing.T) {
	redacted, moved, other := inlineSpec().Redacted(), inlineSpec(), inlineSpec()
	moved.Placement.Zone, other.CloudInit.Inline = "b", "#cloud-config\n"
	health := redacted
	health.HealthCheck.ReplaceAfter = "10m"
	for name, tc := range map[string]struct {
		spec    v1.ProxySpec
		creates int
		adopted bool // the condition remains
	}{
		"same spec":          {inlineSpec(), 0, false},
		"new placement":      {moved, 1, false},
		"another cloud-init": {other, 1, false},
		"redacted spec":      {redacted, 0, true},
		"redacted spec with a new health check": {
			health, 0, true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			_, in := f.plantOrphan(inlineSpec())
			f.at(time.Hour, func() { f.update(UpdateApply, "again", ApplyInput{Spec: tc.spec}) })
			f.at(2*time.Hour, func() {
				require.Equal(t, v1.PhaseRunning, f.status().Phase)
				_, present := f.status().Condition(v1.ConditionAdopted)
				require.Equal(t, tc.adopted, present)
			})
			f.deleteAt(3 * time.Hour)
			f.runAdopted(in)
			require.Len(t, f.backend.Requests(), tc.creates)
		})
	}
}

func TestAdopt_RejectsReplacementWithoutCloudInit(t *testing.T) {
	f := newFixture(t)
	_, in := f.plantOrphan(inlineSpec())
	moved := inlineSpec().Redacted()
	moved.Placement.Zone = "b"
	f.at(time.Hour, func() {
		refused := rejected(t, "spec.cloudInit.inline")
		f.UpdateWorkflow(UpdateReplace, "replace", refused, ReplaceInput{})
		f.UpdateWorkflow(UpdateApply, "move", refused, ApplyInput{Spec: moved})
	})
	f.deleteAt(2 * time.Hour)
	f.runAdopted(in)
	require.Zero(t, f.backend.Calls(providers.OpCreate))
}

func TestFromMark(t *testing.T) {
	t.Parallel()
	ref := spec
	ref.CloudInit.SecretRef = &v1.SecretRef{Name: "squid", Key: "conf"}
	placed := spec
	placed.Placement = v1.Placement{Region: "r", Zone: "z", MachineType: "m", Image: "i"}
	digest := v1.Digest([]byte(inline))
	for name, tc := range map[string]struct {
		spec   v1.ProxySpec
		digest string
	}{
		"no cloud-init": {spec, ""}, "a placement": {placed, ""},
		"inline": {inlineSpec(), digest}, "a reference": {ref, digest},
	} {
		in, err := FromMark("fake", "u", "mem/a", SpecMark(tc.spec, tc.digest))
		require.NoError(t, err, name)
		require.Equal(t, tc.spec.Redacted(), in.Spec, name)
		require.Equal(t, SpecHash(tc.spec, tc.digest), in.Adopt.CreatedFromHash, name)
	}
	valid := SpecMark(inlineSpec(), digest)
	for name, tc := range map[string]struct{ mark, wantErr string }{
		"nothing":                 {"", "spec mark"},
		"no JSON":                 {"hunter2", "spec mark"},
		"another port":            {strings.Replace(valid, "3128", "3129", 1), "specHash"},
		"no hash":                 {strings.Replace(valid, `"specHash"`, `"x"`, 1), "specHash"},
		"future hash version":     {strings.Replace(valid, `"v1:`, `"v9:`, 1), "newer release"},
		"another digest":          {strings.Replace(valid, `256":"`+digest, `256":"`+v1.Digest(nil), 1), "cloudInitSHA256"},
		"malformed placeholder":   {strings.Replace(valid, "d:sha256:"+digest, "d:sha256:hunter2", 1), "cloudInit"},
		"unredacted content":      {`{"port":3128,"cloudInit":{"inline":"hunter2"},"specHash":"x"}`, "cloudInit"},
		"no port":                 {SpecMark(v1.ProxySpec{Provider: "fake"}, ""), "spec.port"},
		"a reference with spaces": {strings.Replace(SpecMark(ref, digest), "squid", "a b", 1), "secretRef"},
	} {
		_, err := FromMark("fake", "u", "mem/a", tc.mark)
		require.ErrorContains(t, err, tc.wantErr, name)
		require.NotContains(t, err.Error(), "hunter2", name)
	}
	_, err := FromMark("fake", "no label", "mem/a", valid)
	require.ErrorContains(t, err, "uid")
}

func TestInput_ValidatesAdoption(t *testing.T) {
	t.Parallel()
	redacted := `{"provider":"fake","port":3128,"cloudInit":{"inline":"` + inlineSpec().Redacted().CloudInit.Inline + `"}}`
	for name, tc := range map[string]struct{ input, field string }{
		"whole":               {`{"spec":` + redacted + `,"uid":"u","adopt":{"id":"mem/a","madeFrom":"v1:x"}}`, ""},
		"without a UID":       {`{"spec":` + redacted + `,"adopt":{"id":"mem/a","madeFrom":"v1:x"}}`, "adopt"},
		"without an instance": {`{"spec":` + redacted + `,"uid":"u","adopt":{"madeFrom":"v1:x"}}`, "adopt"},
		"without a hash":      {`{"spec":` + redacted + `,"uid":"u","adopt":{"id":"mem/a"}}`, "adopt"},
		"placeholder only":    {`{"spec":` + redacted + `}`, "spec.cloudInit.inline"},
		"placeholder with a UID": {
			`{"spec":` + redacted + `,"uid":"u"}`, "spec.cloudInit.inline",
		},
	} {
		var in Input
		require.NoError(t, json.Unmarshal([]byte(tc.input), &in))
		if err := in.validate(); tc.field == "" {
			require.NoError(t, err, name)
		} else {
			require.ErrorContains(t, err, tc.field, name)
		}
	}
}

func withRedactedSpec(s *State) {
	s.Spec = inlineSpec().Redacted()
	s.CreatedFromHash = SpecHash(s.Spec, s.userData())
}

func TestDecide_WithoutCloudInit(t *testing.T) {
	steady := plan{actionNone, v1.PhaseRunning, v1.ReasonCreated, watch(intervalSteady)}
	forget := blockOnCloudInit()
	forget.Action = actionForget
	awaitDeletion := plan{actionNone, v1.PhaseReplacing, v1.ReasonReplacing, watch(intervalBusy)}
	checkDecisions(t, map[string]decision{
		"running":                      {existing(withRedactedSpec), running, steady},
		"stopped":                      {existing(withRedactedSpec), observed(providers.StateStopped), blockOnCloudInit()},
		"spec changed":                 {existing(withRedactedSpec, moved), running, blockOnCloudInit()},
		"replace requested":            {existing(withRedactedSpec, replaceRequested), running, blockOnCloudInit()},
		"loss confirmed":               {existing(withRedactedSpec, notFoundOnce), gone, forget},
		"no instance":                  {State{Spec: inlineSpec().Redacted()}, nothing, blockOnCloudInit()},
		"the backend is deleting it":   {existing(withRedactedSpec), beingDeleted(running), awaitDeletion},
		"proxy deleted":                {existing(withRedactedSpec, deleting), running, remove},
		"proxy deleted, instance gone": {existing(withRedactedSpec, deleting, notFoundOnce), gone, finish},
	})
}
