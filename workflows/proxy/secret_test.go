package proxy

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func TestSecret_ChangeReplacesInstance(t *testing.T) {
	f := newFixture(t)
	ref := v1.SecretRef{Name: "init", Key: "user-data"}
	f.spec.CloudInit.SecretRef = &ref
	file := filepath.Join(f.secrets, ref.Name, ref.Key)
	require.NoError(t, os.Mkdir(filepath.Dir(file), 0o700))
	f.at(10*time.Minute, func() {
		require.Equal(t, v1.ReasonTransientError, f.condition(v1.ConditionProvisioned).Reason)
		require.Contains(t, f.condition(v1.ConditionProvisioned).Message, "user-data", "the message names the key")
		require.NoError(t, os.WriteFile(file, []byte("one"), 0o600))
	})
	f.at(time.Hour, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		f.update(UpdateApply, "same", ApplyInput{Spec: f.spec})
	})
	f.at(90*time.Minute, func() {
		require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
		require.NoError(t, os.WriteFile(file, []byte("two"), 0o600))
		f.update(UpdateApply, "changed", ApplyInput{Spec: f.spec})
	})
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
	require.Len(t, f.backend.Requests(), 2)
	require.Equal(t, "one", string(f.backend.Requests()[0].CloudInit))
	require.Equal(t, "two", string(f.backend.Requests()[1].CloudInit))
}

func TestSecret_MissingKeepsInstance(t *testing.T) {
	f := newFixture(t)
	ref := v1.SecretRef{Name: "init", Key: "user-data"}
	f.spec.CloudInit.SecretRef = &ref
	file := filepath.Join(f.secrets, ref.Name, ref.Key)
	require.NoError(t, os.Mkdir(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte("one"), 0o600))
	f.at(time.Hour, func() {
		require.NoError(t, os.Remove(file))
		f.update(UpdateApply, "same", ApplyInput{Spec: f.spec})
	})
	f.at(70*time.Minute, func() {
		require.Equal(t, v1.PhaseRunning, f.status().Phase)
		c := f.condition(v1.ConditionProvisioned)
		require.Equal(t, v1.ReasonTransientError, c.Reason)
		require.Contains(t, c.Message, "user-data")
		f.backend.Lose(f.backend.Instances()[0].ID)
	})
	f.at(90*time.Minute, func() {
		require.Equal(t, v1.PhasePending, f.status().Phase, "the loss must be detected")
		require.NoError(t, os.WriteFile(file, []byte("one"), 0o600))
	})
	f.at(2*time.Hour, func() { require.Equal(t, v1.PhaseRunning, f.status().Phase) })
	f.deleteAt(3 * time.Hour)
	f.runToEnd()
}

func TestSecret_UnchangedApplyDoesNotRetry(t *testing.T) {
	f := newFixture(t)
	ref := v1.SecretRef{Name: "init", Key: "user-data"}
	f.spec.CloudInit.SecretRef = &ref
	require.NoError(t, os.Mkdir(filepath.Join(f.secrets, ref.Name), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(f.secrets, ref.Name, ref.Key), []byte("one"), 0o600))
	f.backend.Before(providers.OpCreate, fake.Failing(providers.ErrPermanent))
	for i := range 20 {
		f.at(time.Duration(i+1)*10*time.Second, func() {
			f.update(UpdateApply, "same-"+strconv.Itoa(i), ApplyInput{Spec: f.spec})
		})
	}
	f.at(10*time.Minute, func() {
		require.Equal(t, 1, f.backend.Calls(providers.OpCreate))
		f.update(UpdateDelete, "delete", ReasonInput{})
	})
	f.runToEnd()
}

func TestSecret_EditInPlaceDoesNotReplaceAMember(t *testing.T) {
	for name, tc := range map[string]struct {
		olderWorker bool
		want        []string
	}{
		"its Pool rolls the secret out": {false, []string{"old", "new"}},
		"the replay of an older worker": {true, []string{"old", "new", "new"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			if tc.olderWorker {
				f.OnGetVersion("member-secrets-1", workflow.DefaultVersion, 1).Return(workflow.DefaultVersion)
			}
			f.spec.AuthRef, f.spec.HealthCheck.Disabled = f.writeSecret("login", "ann:old"), true
			f.at(time.Hour, func() {
				f.writeSecret("login", "ann:new")
				f.spec.Deadlines.Delete = "1h"
				f.applySpec()
			})
			f.at(2*time.Hour, f.replace)
			f.deleteAt(3 * time.Hour)
			f.ExecuteWorkflow(WorkflowType, Input{State: &State{Spec: f.spec, Pool: "shop", Generation: 1}})
			require.NoError(t, f.GetWorkflowError())
			require.Equal(t, tc.want, f.passwords())
		})
	}
}
