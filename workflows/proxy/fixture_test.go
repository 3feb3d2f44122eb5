package proxy

import (
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	sdktest "go.temporal.io/sdk/testsuite"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
)

// testUID is the run ID in the test environment, which has no first run ID.
const testUID = "default-test-run-id"

var spec = v1.ProxySpec{Provider: "fake", Port: 3128}

// fixture runs one proxy in the SDK's time-skipping test environment, against a fake provider
// with fault injection.
type fixture struct {
	*sdktest.TestWorkflowEnvironment
	t       *testing.T
	backend *fake.Faults
	timing  Timing
	spec    v1.ProxySpec
	secrets string
	// configured controls whether the worker knows the provider.
	configured bool
	metrics    *metricsRecorder
}

func newFixture(t *testing.T, opts ...fake.Option) *fixture {
	t.Helper()
	t.Parallel()
	return buildFixture(t, opts...)
}

func buildFixture(t *testing.T, opts ...fake.Option) *fixture {
	t.Helper()
	f := &fixture{
		t: t, backend: fake.WithFaults(fake.New("fake", opts...)), timing: DefaultTiming(), spec: spec,
		secrets: t.TempDir(), configured: true, metrics: &metricsRecorder{},
	}
	f.timing.TolerateErrorsFor = 0 // activities wait in real time
	f.timing.MaxWatchAttempts = math.MaxInt32
	f.newRun()
	return f
}

// newRun replaces the test environment, which can execute only one run.
func (f *fixture) newRun() {
	f.TestWorkflowEnvironment = workflowenv.New(func(s *sdktest.WorkflowTestSuite) {
		s.SetMetricsHandler(f.metrics)
		s.SetLogger(log.NewStructuredLogger(slog.New(slog.DiscardHandler)))
	})
	f.SetStartWorkflowOptions(client.StartWorkflowOptions{ID: WorkflowID("default", "a"), TaskQueue: TaskQueue})
	f.RegisterWorkflowWithOptions(func(ctx workflow.Context, in *Input) (Result, error) {
		return (&Workflow{Timing: f.timing}).Run(ctx, in)
	}, workflow.RegisterOptions{Name: WorkflowType})
	f.RegisterActivity(&instance.Activities{
		Lookup: func(name string) (providers.Provider, func(), bool) {
			return f.backend, func() {}, f.configured && name == "fake"
		},
		Installation: fake.DefaultInstallation, SecretsDir: f.secrets,
	})
}

// useVersion pins the run to an older workflow version.
func (f *fixture) useVersion(v workflow.Version) {
	f.OnGetVersion(changeID, workflow.Version(versionFirst), workflow.Version(versionNewest)).Return(v)
}

func (f *fixture) writeSecret(name, content string) *v1.SecretRef {
	f.t.Helper()
	require.NoError(f.t, os.MkdirAll(filepath.Join(f.secrets, name), 0o700))
	require.NoError(f.t, os.WriteFile(filepath.Join(f.secrets, name, "k"), []byte(content), 0o600))
	return &v1.SecretRef{Name: name, Key: "k"}
}

// applySpec sends the fixture's spec to the workflow.
func (f *fixture) applySpec() { f.update(UpdateApply, f.Now().String(), ApplyInput{Spec: f.spec}) }

func (f *fixture) proxy() v1.Proxy {
	return v1.Proxy{Metadata: v1.Metadata{UID: testUID}, Spec: f.spec, Status: f.status()}
}

// at schedules do after d of workflow time.
func (f *fixture) at(d time.Duration, do func()) { f.RegisterDelayedCallback(do, d) }

// update sends an update that must be accepted.
func (f *fixture) update(name, id string, arg any) { f.UpdateWorkflowNoRejection(name, id, f.t, arg) }

func (f *fixture) deleteAt(d time.Duration) {
	f.at(d, func() { f.update(UpdateDelete, "delete", ReasonInput{}) })
}

func (f *fixture) status() (status v1.ProxyStatus) {
	f.t.Helper()
	v, err := f.QueryWorkflow(QueryStatus)
	require.NoError(f.t, err)
	require.NoError(f.t, v.Get(&status))
	return status
}

// condition returns a condition that must be present.
func (f *fixture) condition(kind string) v1.Condition {
	f.t.Helper()
	c, ok := f.status().Condition(kind)
	require.True(f.t, ok, kind)
	return c
}

func (f *fixture) timeline() (events []v1.Event) {
	f.t.Helper()
	v, err := f.QueryWorkflow(QueryTimeline)
	require.NoError(f.t, err)
	require.NoError(f.t, v.Get(&events))
	return events
}

// runToEnd runs the workflow to completion and checks that no instance is left.
func (f *fixture) runToEnd() {
	f.t.Helper()
	f.ExecuteWorkflow(WorkflowType, Input{Spec: f.spec})
	require.True(f.t, f.IsWorkflowCompleted())
	require.NoError(f.t, f.GetWorkflowError())
	require.Empty(f.t, f.backend.Instances())
}

// rejected expects the validator to reject an update with an error that contains field.
func rejected(t *testing.T, field string) *sdktest.TestUpdateCallback {
	return &sdktest.TestUpdateCallback{
		OnReject:   func(err error) { require.ErrorContains(t, err, field) },
		OnAccept:   func() { t.Error("accepted") },
		OnComplete: func(any, error) {},
	}
}
