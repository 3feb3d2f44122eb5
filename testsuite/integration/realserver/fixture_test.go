// Package realserver tests the workflows on a real Temporal server, with a fake backend.
package realserver

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/inprocess"
	"github.com/egressfleet/egressfleet/workflows"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	waitFor = time.Minute // generous: the machine may be busy
	tick    = 100 * time.Millisecond
	// shortAttempt is the timeout of an activity whose first attempt a test leaves hanging. The test
	// waits that long, but the next attempt must finish within it on a busy machine.
	shortAttempt = 8 * time.Second
	// maxUpdates is the server's limit per run, lowered from 2,000 so that a test reaches it quickly.
	maxUpdates = 200
)

var (
	spec      = v1.ProxySpec{Provider: "fake", Port: 3128}
	server    *devserver.Server
	recordDir = flag.String("record", "", "save the histories of the tests in this directory")
)

func TestMain(m *testing.M) {
	// These tests mostly wait, so run more of them at once than there are CPUs.
	_ = flag.Set("test.parallel", strconv.Itoa(runtime.GOMAXPROCS(0)+2))
	flag.Parse()
	os.Exit(func() int {
		_, err := devserver.CLI()
		if testing.Short() || errors.Is(err, devserver.ErrNoTemporal) {
			return m.Run() // needServer skips the tests
		}
		limit := "history.maxTotalUpdates=" + strconv.Itoa(maxUpdates)
		args := append(devserver.OnePartition(), "--dynamic-config-value", limit)
		if server, err = devserver.Start(context.Background(), args...); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer func() { _ = server.Stop() }()
		return m.Run()
	}())
}

// needServer skips a test unless TestMain has started the server.
func needServer(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: runs a real Temporal")
	}
	devserver.Need(t)
}

// fixture gives a test its own task queue, backend and proxy name on the shared server.
type fixture struct {
	*fleet.Client
	t            *testing.T
	temporal     client.Client
	timing       proxy.Timing
	backend      *fake.Faults
	name         string
	queue        string
	interceptors []interceptor.WorkerInterceptor
	hasProvider  func(provider string) bool
	throttle     time.Duration // maximum heartbeat throttle interval
	keys         *codec.Ring
	address      string // of Temporal
	namespace    string // Temporal namespace; empty is "default"
	log          log.Logger
	getenv       func(string) string // optional source of secrets
	// secrets is the secrets directory. emptyList hides all instances from listings.
	secrets      string
	emptyList    atomic.Bool
	getFails     atomic.Bool
	placed       atomic.Pointer[v1.Placement] // if set, the type and place of every instance
	installation string
	activities   []any // registered in addition to the instance activities

	hasProbeTarget bool
	// unrecordable is set if the histories replay only with the test's keys or interceptors.
	unrecordable bool
}

// fastTiming shortens every wait except the steady watch, which backs off for an hour.
func fastTiming() proxy.Timing {
	t := proxy.DefaultTiming().WithSteadyPoll(time.Hour)
	t.Busy = proxy.PollSchedule{Poll: 50 * time.Millisecond, Max: 50 * time.Millisecond, Lease: time.Minute}
	t.Confirm.Poll = 2 * time.Second // two NotFounds have to be four seconds apart
	t.Retry.Poll, t.Retry.Max = 200*time.Millisecond, 200*time.Millisecond
	t.TolerateErrorsFor = 0
	return t
}

func newFixture(t *testing.T, timing proxy.Timing) *fixture {
	t.Helper()
	t.Parallel()
	needServer(t)
	name := "p" + strings.ToLower(rand.Text())
	fx := &fixture{
		t: t, timing: timing, backend: fake.WithFaults(fake.New("fake")), name: name, queue: "queue-" + name,
		address:      server.Address,
		log:          devserver.Quiet(),
		hasProvider:  func(provider string) bool { return provider == "fake" },
		installation: fake.DefaultInstallation,
	}
	fx.connect(codec.Options{})
	return fx
}

// newNamespace registers a Temporal namespace, which takes time to propagate.
func (fx *fixture) newNamespace() string {
	fx.t.Helper()
	namespace := "t-" + strings.ToLower(rand.Text()[:8])
	_, err := fx.temporal.WorkflowService().RegisterNamespace(fx.t.Context(), &workflowservice.RegisterNamespaceRequest{
		Namespace: namespace, WorkflowExecutionRetentionPeriod: durationpb.New(24 * time.Hour),
	})
	require.NoError(fx.t, err)
	return namespace
}

// isolate moves the fixture to a new namespace. Other tests then do not list its workflows, nor it theirs.
func (fx *fixture) isolate() {
	fx.t.Helper()
	fx.namespace = fx.newNamespace()
	fx.connect(codec.Options{})
	require.EventuallyWithT(fx.t, func(c *assert.CollectT) {
		require.NoError(c, fx.EnsureSearchAttributes(fx.t.Context(), fx.namespace))
		// The attributes take time to propagate too.
		query := &workflowservice.CountWorkflowExecutionsRequest{Query: proxy.ChangedSince(time.Now())}
		_, err := fx.temporal.CountWorkflow(fx.t.Context(), query)
		require.NoError(c, err)
	}, waitFor, tick)
}

// connect replaces the clients with ones that use the given codec options.
func (fx *fixture) connect(o codec.Options) {
	fx.t.Helper()
	keys, err := codec.Open(o)
	require.NoError(fx.t, err)
	options := client.Options{HostPort: fx.address, Namespace: fx.namespace, Logger: fx.log}
	keys.Secure(&options)
	c, err := client.Dial(options)
	require.NoError(fx.t, err)
	fx.t.Cleanup(c.Close)
	fx.keys, fx.temporal = keys, c
	if o.Dir != "" {
		fx.unrecordable = true
	}
	fx.Client = fleet.New(c, "test", fleet.WithTaskQueue(fx.queue), fleet.WithDataConverter(keys.DataConverter()))
}

// rpcHook wraps a unary gRPC call.
type rpcHook func(method string, req any, call func() error) error

// dialWithHook returns a client whose calls go through hook.
func dialWithHook(t *testing.T, namespace string, keys *codec.Ring, hook rpcHook) client.Client {
	t.Helper()
	intercept := func(
		ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, call grpc.UnaryInvoker,
		opts ...grpc.CallOption,
	) error {
		return hook(method, req, func() error { return call(ctx, method, req, reply, conn, opts...) })
	}
	options := client.Options{
		HostPort: server.Address, Namespace: namespace, Logger: devserver.Quiet(),
		ConnectionOptions: client.ConnectionOptions{
			DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(intercept)},
		},
	}
	if keys != nil {
		keys.Secure(&options)
	}
	c, err := client.Dial(options)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// startWorker starts a worker that runs until stop is called or the test ends.
func (fx *fixture) startWorker() (stop func()) {
	w := inprocess.Worker{Queue: fx.queue, Timing: fx.timing, Instances: fx.instances(), Activities: fx.activities}
	w.Options.Interceptors = append(fx.recorders(), fx.interceptors...)
	w.Options.MaxHeartbeatThrottleInterval = fx.throttle
	stop, err := w.Start(fx.t.Context(), fx.temporal)
	require.NoError(fx.t, err)
	fx.t.Cleanup(stop)
	fx.t.Cleanup(fx.logWorkflowsIfFailed) // runs first, because stopping the worker ends its activities
	return stop
}

func (fx *fixture) instances() *instance.Activities {
	return &instance.Activities{
		Lookup: func(name string) (providers.Provider, func(), bool) {
			return &editedBackend{fx.backend, &fx.emptyList, &fx.getFails, &fx.placed}, func() {}, fx.hasProvider(name)
		},
		Installation: fx.installation, SecretsDir: fx.secrets, Getenv: fx.getenv,
		HasProbeTarget: func(string) bool { return fx.hasProbeTarget },
	}
}

// editedBackend lists no instances while emptyList is set, and fails each Get while getFails is set. It reports the
// type and place in placed.
type editedBackend struct {
	*fake.Faults
	emptyList *atomic.Bool
	getFails  *atomic.Bool
	placed    *atomic.Pointer[v1.Placement]
}

func (s *editedBackend) Get(ctx context.Context, id string) (*providers.Instance, error) {
	if s.getFails.Load() {
		return nil, providers.Wrap(providers.ErrTransient, providers.OpGet, "fake", id, context.DeadlineExceeded)
	}
	i, err := s.Faults.Get(ctx, id)
	if i != nil {
		s.place(i)
	}
	return i, err
}

func (s *editedBackend) Inventory(ctx context.Context) (providers.Inventory, error) {
	all, err := s.Faults.Inventory(ctx)
	if s.emptyList.Load() {
		all.Instances = nil
	}
	for i := range all.Instances {
		s.place(&all.Instances[i])
	}
	return all, err
}

func (s *editedBackend) place(i *providers.Instance) {
	if p := s.placed.Load(); p != nil {
		i.Region = p.Region
		i.Zone = p.Zone
		i.MachineType = p.MachineType
	}
}

// startRunning starts a worker and a proxy, and waits until the proxy is running.
func (fx *fixture) startRunning() {
	fx.t.Helper()
	fx.startWorker()
	fx.apply("apply", spec)
	fx.awaitRunning()
}

func (fx *fixture) id() string { return proxy.WorkflowID("default", fx.name) }

func (fx *fixture) proxyWith(s v1.ProxySpec) v1.Proxy {
	return v1.Proxy{Metadata: v1.Metadata{Namespace: "default", Name: fx.name}, Spec: s}
}

func (fx *fixture) apply(requestID string, s v1.ProxySpec) (v1.Proxy, bool) {
	fx.t.Helper()
	p, created, err := fx.Apply(fx.t.Context(), fx.proxyWith(s), fleet.Request{ID: requestID})
	require.NoError(fx.t, err)
	return p, created
}

// tryAction sends an update that takes only a reason, bypassing the fleet client.
func (fx *fixture) tryAction(updateID, name string) (r proxy.UpdateResult, err error) {
	return fx.tryUpdate(updateID, name, proxy.ReasonInput{Reason: "test"})
}

// update sends an update once, which must be accepted.
func (fx *fixture) update(name string, arg any) {
	fx.t.Helper()
	_, err := fx.tryUpdate(rand.Text(), name, arg)
	require.NoError(fx.t, err)
}

func (fx *fixture) tryUpdate(updateID, name string, arg any) (r proxy.UpdateResult, err error) {
	h, err := fx.temporal.UpdateWorkflow(fx.t.Context(), client.UpdateWorkflowOptions{
		WorkflowID: fx.id(), UpdateID: updateID, UpdateName: name, Args: []any{arg},
		WaitForStage: client.WorkflowUpdateStageCompleted,
	})
	if err == nil {
		err = h.Get(fx.t.Context(), &r)
	}
	return r, err
}

func (fx *fixture) action(updateID, name string) proxy.UpdateResult {
	fx.t.Helper()
	r, err := fx.tryAction(updateID, name)
	require.NoError(fx.t, err)
	return r
}

func (fx *fixture) signal(name string, arg any) {
	require.NoError(fx.t, fx.temporal.SignalWorkflow(fx.t.Context(), fx.id(), "", name, arg))
}

// get returns the proxy, or the zero value on error.
func (fx *fixture) get() v1.Proxy {
	p, err := fx.Get(fx.t.Context(), "default", fx.name)
	if err != nil {
		fx.t.Log(err)
	}
	return p
}

func (fx *fixture) reason() string {
	c, _ := fx.get().Status.Condition(v1.ConditionProvisioned)
	return c.Reason
}

// awaitRunning waits until the proxy is running and its steady watch is backing off.
func (fx *fixture) awaitRunning() {
	fx.t.Helper()
	require.Eventually(fx.t, func() bool {
		pending := fx.describe().PendingActivities
		return fx.get().Status.Phase == v1.PhaseRunning && len(pending) == 1 && pending[0].Attempt > 1
	}, waitFor, tick)
}

// awaitState waits for a phase and a reason. It returns the condition with that reason: Deleting or Provisioned.
func (fx *fixture) awaitState(phase v1.Phase, reason string) v1.Condition {
	fx.t.Helper()
	kind := v1.ConditionProvisioned
	if phase == v1.PhaseDeleting {
		kind = v1.ConditionDeleting
	}
	var condition v1.Condition
	require.EventuallyWithT(fx.t, func(c *assert.CollectT) {
		status := fx.get().Status
		condition, _ = status.Condition(kind)
		require.Equal(c, phase, status.Phase, condition)
		require.Equal(c, reason, condition.Reason, condition)
	}, waitFor, tick)
	return condition
}

// awaitEvent waits until the timeline has an event with the reason.
func (fx *fixture) awaitEvent(reason string) {
	fx.t.Helper()
	require.EventuallyWithT(fx.t, func(c *assert.CollectT) {
		events, err := fx.Timeline(fx.t.Context(), "default", fx.name)
		require.NoError(c, err)
		require.True(c, slices.ContainsFunc(events, func(e v1.Event) bool { return e.Reason == reason }), events)
	}, waitFor, tick)
}

// awaitInstance waits until the backend has received n creates and has one instance, and returns its ID.
func (fx *fixture) awaitInstance(n int) (id string) {
	fx.t.Helper()
	require.EventuallyWithT(fx.t, func(c *assert.CollectT) {
		require.Len(c, fx.backend.Requests(), n)
		all := fx.backend.Instances()
		require.Len(c, all, 1)
		id = all[0].ID
	}, waitFor, tick)
	return id
}

// awaitPolls waits for n more Get calls.
func (fx *fixture) awaitPolls(n int) {
	fx.t.Helper()
	from := fx.backend.Calls(providers.OpGet)
	require.Eventually(fx.t, func() bool { return fx.backend.Calls(providers.OpGet) >= from+n }, waitFor, tick)
}

func (fx *fixture) describe() *workflowservice.DescribeWorkflowExecutionResponse {
	d, err := fx.temporal.DescribeWorkflow(fx.t.Context(), fx.id(), "")
	require.NoError(fx.t, err)
	return d.RawResponse
}

func (fx *fixture) runID() string { return fx.describe().WorkflowExecutionInfo.Execution.RunId }

func (fx *fixture) requestDelete() {
	fx.t.Helper()
	_, err := fx.Delete(fx.t.Context(), "default", fx.name, "test", fleet.Request{})
	require.NoError(fx.t, err)
}

func (fx *fixture) deleteAndVerify() {
	fx.t.Helper()
	fx.requestDelete()
	fx.awaitDeleted()
}

// awaitDeleted waits for the workflow to close, checks that no instance is left and replays it.
func (fx *fixture) awaitDeleted() {
	fx.t.Helper()
	ctx, cancel := context.WithTimeout(fx.t.Context(), waitFor)
	defer cancel()
	require.NoError(fx.t, fx.WaitGone(ctx, "default", fx.name))
	require.Empty(fx.t, fx.backend.Instances())
	fx.replay(fx.id())
}

// replay checks that every run of a workflow replays, even under another Timing, and returns
// the number of runs.
func (fx *fixture) replay(id string) (runs int) {
	fx.t.Helper()
	d, err := fx.temporal.DescribeWorkflow(fx.t.Context(), id, "")
	require.NoError(fx.t, err)
	for run := d.RawResponse.WorkflowExecutionInfo.FirstRunId; run != ""; runs++ {
		execution := workflow.Execution{ID: id, RunID: run}
		h := fetchHistory(fx.t, fx.temporal, execution)
		fx.replayHistory(execution, h)
		last := h.Events[len(h.Events)-1]
		run = last.GetWorkflowExecutionContinuedAsNewEventAttributes().GetNewExecutionRunId()
	}
	require.Positive(fx.t, runs)
	return runs
}

func (fx *fixture) replayHistory(execution workflow.Execution, h *history.History) {
	fx.t.Helper()
	r, err := worker.NewWorkflowReplayerWithOptions(worker.WorkflowReplayerOptions{
		Interceptors: fx.interceptors, DataConverter: fx.keys.DataConverter(), FailureConverter: fx.keys.FailureConverter(),
		DisableDeadlockDetection: true,
	})
	require.NoError(fx.t, err)
	workflows.Register(r, proxy.DefaultTiming())
	require.NoError(fx.t, r.ReplayWorkflowHistoryWithOptions(devserver.Quiet(), h, worker.ReplayWorkflowHistoryOptions{
		OriginalExecution: execution, // the ID is part of the input
	}))
}

func (fx *fixture) history(run string) *history.History {
	return fetchHistory(fx.t, fx.temporal, workflow.Execution{ID: fx.id(), RunID: run})
}

// countEvents counts the events of one run by type.
func (fx *fixture) countEvents(run string) (total int, byType map[enums.EventType]int) {
	byType = map[enums.EventType]int{}
	events := fx.history(run).Events
	for _, ev := range events {
		byType[ev.EventType]++
	}
	return len(events), byType
}
