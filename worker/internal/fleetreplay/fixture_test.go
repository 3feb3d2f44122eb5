package fleetreplay

import (
	"context"
	"encoding/base64"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/api/taskqueue/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
	"google.golang.org/grpc"

	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/workflows/installation"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if testing.Short() {
		fleettest.Skip(m, "slow: runs the real programs")
		return
	}
	fleettest.Main(m)
}

const (
	sampleType = "Sample"
	signalStep = "step"
	// secret is in the input, the memo and a marker of each sample workflow.
	secret = "s3nt1nel"
)

// A step is what a sample workflow does in the task that handles its signal. It returns true to end the run.
type step func(ctx workflow.Context) (ends bool, result error)

func recordSecret(ctx workflow.Context) (bool, error) {
	workflow.GetVersion(ctx, "step", 1, 2)
	workflow.SideEffect(ctx, func(workflow.Context) any { return secret })
	return false, workflow.UpsertMemo(ctx, map[string]any{"spec": secret})
}

func doNothing(workflow.Context) (bool, error) { return false, nil }

// buildWith returns the workflows of a build whose sample takes that step.
func buildWith(s step) func(worker.WorkflowRegistry) {
	sample := func(ctx workflow.Context, _ string) error {
		workflow.NewTimer(ctx, 24*time.Hour) // a cancel request cancels it
		workflow.GetSignalChannel(ctx, signalStep).Receive(ctx, nil)
		if ends, result := s(ctx); ends {
			return result
		}
		return workflow.Await(ctx, func() bool { return false })
	}
	return func(r worker.WorkflowRegistry) {
		r.RegisterWorkflowWithOptions(sample, workflow.RegisterOptions{Name: sampleType})
		r.RegisterWorkflowWithOptions(installation.Run, workflow.RegisterOptions{Name: installation.WorkflowType})
	}
}

// fixture is a real Temporal with the record of the installation "test".
type fixture struct {
	t        *testing.T
	address  string
	keys     *codec.Ring
	temporal client.Client
	// stopWorker stops the worker that startWorker has started.
	stopWorker func()
}

func newFixture(t *testing.T, keys *codec.Ring) *fixture {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: starts Temporal")
	}
	devserver.Need(t)
	server, err := devserver.Start(t.Context(), devserver.OnePartition()...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Stop() })

	fx := &fixture{t: t, address: server.Address, keys: keys}
	fx.temporal = fx.dial()
	fx.start(installation.WorkflowID("test"), installation.WorkflowType, proxy.TaskQueue)
	return fx
}

func (fx *fixture) dial(interceptors ...grpc.UnaryClientInterceptor) client.Client {
	fx.t.Helper()
	options := client.Options{HostPort: fx.address, Logger: devserver.Quiet()}
	options.ConnectionOptions.DialOptions = []grpc.DialOption{grpc.WithChainUnaryInterceptor(interceptors...)}
	fx.keys.Secure(&options)
	temporal, err := client.DialContext(fx.t.Context(), options)
	require.NoError(fx.t, err)
	fx.t.Cleanup(temporal.Close)
	return temporal
}

// dialWithHook returns a client that calls hook before it reads a history. An error of hook fails the read.
func (fx *fixture) dialWithHook(hook func(workflowID string) error) client.Client {
	return fx.dial(func(
		ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
		options ...grpc.CallOption,
	) error {
		if read, ok := request.(*workflowservice.GetWorkflowExecutionHistoryRequest); ok {
			if err := hook(read.GetExecution().GetWorkflowId()); err != nil {
				return err
			}
		}
		return invoke(ctx, method, request, reply, conn, options...)
	})
}

func (fx *fixture) startWorker(s step) {
	fx.t.Helper()
	w := worker.New(fx.temporal, proxy.TaskQueue, worker.Options{DeadlockDetectionTimeout: time.Minute})
	buildWith(s)(w)
	require.NoError(fx.t, w.Start())
	fx.stopWorker = sync.OnceFunc(w.Stop)
	fx.t.Cleanup(fx.stopWorker)
}

// start starts a workflow, and waits until Visibility lists it.
func (fx *fixture) start(id, workflowType, queue string) {
	fx.t.Helper()
	options := client.StartWorkflowOptions{ID: id, TaskQueue: queue, WorkflowTaskTimeout: 2 * time.Minute}
	var input []any
	if workflowType == sampleType {
		input = append(input, secret)
	}
	run, err := fx.temporal.ExecuteWorkflow(fx.t.Context(), options, workflowType, input...)
	require.NoError(fx.t, err)
	require.EventuallyWithT(fx.t, func(c *assert.CollectT) {
		counted, err := fx.temporal.CountWorkflow(fx.t.Context(),
			&workflowservice.CountWorkflowExecutionsRequest{Query: "RunId = '" + run.GetRunID() + "'"})
		require.NoError(c, err)
		require.EqualValues(c, 1, counted.GetCount())
	}, fleettest.Timeout, fleettest.Tick)
}

// startSample starts a sample workflow, whose last completed task has then taken the worker's step.
func (fx *fixture) startSample(id string) {
	fx.t.Helper()
	fx.start(id, sampleType, proxy.TaskQueue)
	fx.waitIdle(id)
	require.NoError(fx.t, fx.temporal.SignalWorkflow(fx.t.Context(), id, "", signalStep, nil))
	fx.waitIdle(id)
}

func (fx *fixture) waitIdle(id string) {
	fx.t.Helper()
	require.EventuallyWithT(fx.t, func(c *assert.CollectT) {
		described, err := fx.temporal.DescribeWorkflow(fx.t.Context(), id, "")
		require.NoError(c, err)
		require.Nil(c, described.RawResponse.GetPendingWorkflowTask())
	}, fleettest.Timeout, fleettest.Tick)
}

func (fx *fixture) history(id string) []*history.HistoryEvent {
	fx.t.Helper()
	events, err := readHistory(fx.t.Context(), fx.temporal, id)
	require.NoError(fx.t, err)
	return events
}

// takeTask starts the next workflow task as a worker would, and leaves it unanswered.
func (fx *fixture) takeTask() (token []byte) {
	fx.t.Helper()
	ctx, cancel := context.WithTimeout(fx.t.Context(), fleettest.Timeout)
	defer cancel()
	task, err := fx.temporal.WorkflowService().PollWorkflowTaskQueue(ctx, &workflowservice.PollWorkflowTaskQueueRequest{
		Namespace: client.DefaultNamespace,
		TaskQueue: &taskqueue.TaskQueue{Name: proxy.TaskQueue, Kind: enums.TASK_QUEUE_KIND_NORMAL},
	})
	require.NoError(fx.t, err)
	require.NotEmpty(fx.t, task.GetTaskToken())
	return task.GetTaskToken()
}

// options returns those of a build whose sample takes that step.
func (fx *fixture) options(s step) Options {
	return Options{Temporal: fx.temporal, Installation: "test", Keys: fx.keys, Register: buildWith(s)}
}

// run returns all that Run has printed, and its result.
func run(ctx context.Context, o Options) (string, error) {
	var out strings.Builder
	o.Out = &out
	o.Progress = &out
	err := Run(ctx, o)
	return out.String(), err
}

// requireCouldNotTell requires an error that does not blame the build.
func requireCouldNotTell(t *testing.T, err error, text string) {
	t.Helper()
	require.ErrorContains(t, err, text)
	require.NotErrorIs(t, err, ErrIncompatible)
}

func noKeys(t *testing.T) *codec.Ring {
	t.Helper()
	keys, err := codec.Open(codec.Options{})
	require.NoError(t, err)
	return keys
}

// writeKey writes a key that consists of one repeated letter.
func writeKey(t *testing.T, dir, id, letter string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(dir, 0o700))
	key := base64.StdEncoding.EncodeToString([]byte(strings.Repeat(letter, 32)))
	require.NoError(t, os.WriteFile(filepath.Join(dir, id), []byte(key), 0o600))
}

func oneKey(t *testing.T, id, letter string) *codec.Ring {
	t.Helper()
	dir := t.TempDir()
	writeKey(t, dir, id, letter)
	keys, err := codec.Open(codec.Options{Dir: dir})
	require.NoError(t, err)
	return keys
}
