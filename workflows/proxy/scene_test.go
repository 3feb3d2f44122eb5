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

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
)

// testUID is the run ID in the test environment, which has no first run ID.
const testUID = "default-test-run-id"

var spec = v1.ProxySpec{Provider: "fake", Port: 3128}

// scene is one proxy in the SDK's test environment, where time is skipped, on a
// backend that can be broken.
type scene struct {
	*sdktest.TestWorkflowEnvironment
	t       *testing.T
	backend *fake.Faults
	timing  Timing
	spec    v1.ProxySpec
	secrets string
	// configured is false while nobody knows the provider.
	configured bool
	times      *toldTimes
}

func newScene(t *testing.T, opts ...fake.Option) *scene {
	t.Helper()
	t.Parallel()
	return buildScene(t, opts...)
}

func buildScene(t *testing.T, opts ...fake.Option) *scene {
	t.Helper()
	sc := &scene{
		t: t, backend: fake.WithFaults(fake.New("fake", opts...)), timing: DefaultTiming(), spec: spec,
		secrets: t.TempDir(), configured: true, times: &toldTimes{},
	}
	sc.timing.Outlast = 0 // real time, even where the rest is skipped
	sc.timing.Looks = math.MaxInt32
	sc.newRun()
	return sc
}

// newRun replaces the test environment, which can execute only one run.
func (sc *scene) newRun() {
	sc.TestWorkflowEnvironment = workflowenv.New(func(s *sdktest.WorkflowTestSuite) {
		s.SetMetricsHandler(sc.times)
		s.SetLogger(log.NewStructuredLogger(slog.New(slog.DiscardHandler)))
	})
	sc.SetStartWorkflowOptions(client.StartWorkflowOptions{ID: WorkflowID("default", "a"), TaskQueue: TaskQueue})
	sc.RegisterWorkflowWithOptions(func(ctx workflow.Context, in *Input) (Result, error) {
		return (&Workflow{Timing: sc.timing}).Run(ctx, in)
	}, workflow.RegisterOptions{Name: WorkflowType})
	sc.RegisterActivity(&activities.Instances{
		Lookup: func(name string) (providers.Provider, func(), bool) {
			return sc.backend, func() {}, sc.configured && name == "fake"
		},
		Installation: fake.DefaultInstallation, SecretsDir: sc.secrets,
	})
}

func (sc *scene) writeSecret(name, content string) *v1.SecretRef {
	sc.t.Helper()
	require.NoError(sc.t, os.MkdirAll(filepath.Join(sc.secrets, name), 0o700))
	require.NoError(sc.t, os.WriteFile(filepath.Join(sc.secrets, name, "k"), []byte(content), 0o600))
	return &v1.SecretRef{Name: name, Key: "k"}
}

// applySpec sends the scene's spec to the workflow.
func (sc *scene) applySpec() { sc.tell(UpdateApply, sc.Now().String(), ApplyInput{Spec: sc.spec}) }

func (sc *scene) proxy() v1.Proxy {
	return v1.Proxy{Metadata: v1.Metadata{UID: testUID}, Spec: sc.spec, Status: sc.status()}
}

// at does something a while after the start.
func (sc *scene) at(d time.Duration, do func()) { sc.RegisterDelayedCallback(do, d) }

// tell sends an update that must be accepted.
func (sc *scene) tell(name, id string, arg any) { sc.UpdateWorkflowNoRejection(name, id, sc.t, arg) }

func (sc *scene) deleteAt(d time.Duration) {
	sc.at(d, func() { sc.tell(UpdateDelete, "delete", Why{}) })
}

func (sc *scene) status() (status v1.ProxyStatus) {
	sc.t.Helper()
	v, err := sc.QueryWorkflow(QueryStatus)
	require.NoError(sc.t, err)
	require.NoError(sc.t, v.Get(&status))
	return status
}

// condition returns one condition of the status, which must be there.
func (sc *scene) condition(kind string) v1.Condition {
	sc.t.Helper()
	c, ok := sc.status().Condition(kind)
	require.True(sc.t, ok, kind)
	return c
}

func (sc *scene) timeline() (events []v1.Event) {
	sc.t.Helper()
	v, err := sc.QueryWorkflow(QueryTimeline)
	require.NoError(sc.t, err)
	require.NoError(sc.t, v.Get(&events))
	return events
}

// runs executes the proxy until it closes, and leaves nothing behind.
func (sc *scene) runs() {
	sc.t.Helper()
	sc.ExecuteWorkflow(WorkflowType, Input{Spec: sc.spec})
	require.True(sc.t, sc.IsWorkflowCompleted())
	require.NoError(sc.t, sc.GetWorkflowError())
	require.Empty(sc.t, sc.backend.Instances())
}

// rejected expects an update to be refused, naming the field, before it writes history.
func rejected(t *testing.T, field string) *sdktest.TestUpdateCallback {
	return &sdktest.TestUpdateCallback{
		OnReject:   func(err error) { require.ErrorContains(t, err, field) },
		OnAccept:   func() { t.Error("accepted") },
		OnComplete: func(any, error) {},
	}
}
