package realserver

import (
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/update/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Each round sends concurrent signals and updates and forces a continue-as-new. The totals are
// 1,000 signals and 100 updates.
const (
	rounds               = 10
	senders, signalsEach = 4, 25
	callers, updatesEach = 2, 5
)

func TestContinueAsNew_HandlesEachMessageOnce(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	first := fx.runID()
	for round := range rounds {
		fx.sendBurst(round)
	}
	const signals, updates = rounds * (senders*signalsEach + 1), rounds * callers * updatesEach
	require.EqualValues(t, 1+updates, fx.get().Metadata.Generation, "each update is applied once")
	fx.deleteAndVerify()
	require.Equal(t, signals, fx.signalCount(), "each signal is handled once")
	rollovers := fx.rollovers(first)
	t.Logf("%d signals and %d updates across %d rollovers", signals, updates, rollovers)
	require.GreaterOrEqual(t, rollovers, rounds)
	require.Equal(t, 1, fx.backend.Calls(providers.OpCreate), "the instance is not replaced")
}

func (fx *fixture) sendBurst(round int) {
	var wg sync.WaitGroup
	for range senders {
		wg.Go(func() {
			for i := range signalsEach {
				if i%2 == 0 {
					fx.signal(proxy.SignalHint, proxy.Hint{})
					continue
				}
				fx.signal(proxy.SignalHealth, proxy.HealthReport{Healthy: i%4 == 1, Reason: strconv.Itoa(i)})
			}
		})
	}
	for c := range callers {
		wg.Go(func() {
			for i := range updatesEach {
				n := (round*callers+c)*updatesEach + i
				fx.applyChange(n)
				fx.applyChange(n - callers*updatesEach) // retry a request from the previous run
			}
		})
	}
	fx.continueAsNew(fx.runID())
	wg.Wait()
}

// applyChange increments the generation without replacing the instance. It retries, because the
// server aborts pending updates when a signal races with the end of a run.
func (fx *fixture) applyChange(n int) {
	if n < 0 {
		return
	}
	changed := spec
	changed.HealthCheck.Target = fmt.Sprintf("target-%d:443", n)
	_, _, err := fx.Apply(fx.t.Context(), fx.proxyWith(changed), fleet.Request{ID: fmt.Sprintf("change-%d", n)})
	assert.NoError(fx.t, err)
}

// rollovers counts the runs after the first.
func (fx *fixture) rollovers(run string) (n int) {
	for ; ; n++ {
		events := fx.history(run).Events
		run = events[len(events)-1].GetWorkflowExecutionContinuedAsNewEventAttributes().GetNewExecutionRunId()
		if run == "" {
			return n
		}
	}
}

// signalCount returns the number of signals handled by all runs.
func (fx *fixture) signalCount() int {
	fx.t.Helper()
	v, err := fx.temporal.QueryWorkflow(fx.t.Context(), fx.id(), "", proxy.QueryMessages)
	require.NoError(fx.t, err)
	var n int
	require.NoError(fx.t, v.Get(&n))
	return n
}

func TestContinueAsNew_WaitsForSlowUpdate(t *testing.T) {
	fx := newFixture(t, fastTiming())
	slow := &slowUpdates{entered: make(chan struct{}, 99)}
	fx.interceptors = []interceptor.WorkerInterceptor{slow}
	fx.unrecordable = true
	fx.startWorker()
	fx.apply("apply", spec)
	fx.awaitRunning()
	for len(slow.entered) > 0 {
		<-slow.entered
	}
	first := fx.runID()
	result := make(chan error)
	go func() {
		_, err := fx.tryAction("hold", proxy.UpdateHold)
		result <- err
	}()
	<-slow.entered
	fx.continueAsNew(first)
	require.NoError(t, <-result, "the update must complete")
	require.True(t, fx.get().Status.Held, "the next run must keep the hold")
	fx.deleteAndVerify()
}

func TestContinueAsNew_DeduplicatesUpdateID(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	fx.action("same", proxy.UpdateReplace)
	require.Eventually(t, func() bool { return fx.backend.Calls(providers.OpCreate) == 2 }, waitFor, tick)
	fx.awaitRunning()
	fx.continueAsNew(fx.runID())
	fx.awaitRunning()
	require.NotEmpty(t, fx.action("same", proxy.UpdateReplace).Proxy.Metadata.UID)
	fx.awaitRunning()
	require.Equal(t, 2, fx.backend.Calls(providers.OpCreate))
	fx.deleteAndVerify()
}

func TestApply_ConcurrentCallsCreateOneProxy(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	const callers = 100
	type outcome struct {
		uid     string
		created bool
		err     error
	}
	outcomes := make(chan outcome, callers)
	for i := range callers {
		go func() {
			p, created, err := fx.Apply(t.Context(), fx.proxyWith(spec), fleet.Request{ID: "apply-" + strconv.Itoa(i)})
			outcomes <- outcome{p.Metadata.UID, created, err}
		}()
	}
	uids, creators := map[string]bool{}, 0
	for range callers {
		o := <-outcomes
		require.NoError(t, o.err)
		uids[o.uid] = true
		if o.created {
			creators++
		}
	}
	require.Len(t, uids, 1)
	require.Equal(t, 1, creators, "exactly one call reports created")
	fx.awaitRunning()
	require.EqualValues(t, 1, fx.get().Metadata.Generation)
	require.Equal(t, 1, fx.backend.Calls(providers.OpCreate))
	fx.deleteAndVerify()
}

func TestSignal_UndecodableIsDropped(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	fx.signal(proxy.SignalHealth, "garbage")
	fx.signal(proxy.SignalHealth, proxy.HealthReport{Reason: v1.ReasonUnreachable})
	require.Eventually(t, func() bool {
		healthy := fx.get().Status.Healthy
		return healthy != nil && !*healthy
	}, waitFor, tick)
	require.Equal(t, 1, fx.signalCount())
	fx.deleteAndVerify()
}

// continueAsNew forces a new run and waits for it.
func (fx *fixture) continueAsNew(run string) {
	fx.t.Helper()
	fx.signal(proxy.SignalHint, proxy.Hint{Renew: true})
	require.Eventually(fx.t, func() bool { return fx.runID() != run }, waitFor, tick)
}

const updateDelay = 3 * time.Second

// slowUpdates makes every update handler wait before it does anything.
type slowUpdates struct {
	interceptor.WorkerInterceptorBase
	entered chan struct{}
}

func (s *slowUpdates) InterceptWorkflow(
	_ workflow.Context, next interceptor.WorkflowInboundInterceptor,
) interceptor.WorkflowInboundInterceptor {
	return &slowInbound{interceptor.WorkflowInboundInterceptorBase{Next: next}, s.entered}
}

type slowInbound struct {
	interceptor.WorkflowInboundInterceptorBase
	entered chan struct{}
}

func (i *slowInbound) ExecuteUpdate(ctx workflow.Context, in *interceptor.UpdateInput) (any, error) {
	if !workflow.IsReplaying(ctx) {
		i.entered <- struct{}{}
	}
	if err := workflow.Sleep(ctx, updateDelay); err != nil {
		return nil, err
	}
	return i.Next.ExecuteUpdate(ctx, in)
}

// No-op updates trigger no reconcile, but still count towards the server's limit per run.
func TestContinueAsNew_PrecedesUpdateLimit(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	first := fx.runID()
	var wg sync.WaitGroup
	failed := make(chan error, maxUpdates)
	for c := range 4 {
		wg.Go(func() {
			for i := range maxUpdates/4 + 10 {
				request := fleet.Request{ID: fmt.Sprintf("same-%d-%d", c, i)}
				if _, _, err := fx.Apply(t.Context(), fx.proxyWith(spec), request); err != nil {
					failed <- err
					return
				}
			}
		})
	}
	wg.Wait()
	close(failed)
	for err := range failed {
		require.NoError(t, err)
	}
	require.NotEqual(t, first, fx.runID())
	require.Equal(t, 1, fx.backend.Calls(providers.OpCreate))
	fx.deleteAndVerify()
}

// The delete signal and the apply arrive in one workflow task, in which the SDK handles the
// update first.
func TestApply_DoesNotOvertakePendingDelete(t *testing.T) {
	fx := newFixture(t, fastTiming())
	stop := fx.startWorker()
	fx.apply("apply", spec)
	fx.awaitRunning()
	stop()
	fx.signal(proxy.SignalDelete, proxy.DeleteInput{Reason: "test"})
	changed := spec
	changed.Port++
	result := make(chan error, 1)
	go func() {
		_, err := fx.tryUpdate("late", proxy.UpdateApply, proxy.ApplyInput{Spec: changed})
		result <- err
	}()
	require.Eventually(t, func() bool {
		_, err := fx.temporal.WorkflowService().PollWorkflowExecutionUpdate(t.Context(),
			&workflowservice.PollWorkflowExecutionUpdateRequest{
				Namespace: "default",
				UpdateRef: &update.UpdateRef{
					WorkflowExecution: &common.WorkflowExecution{WorkflowId: fx.id()}, UpdateId: "late",
				},
				WaitPolicy: &update.WaitPolicy{LifecycleStage: enums.UPDATE_WORKFLOW_EXECUTION_LIFECYCLE_STAGE_ADMITTED},
			})
		return err == nil
	}, waitFor, tick, "the server has the update")
	fx.startWorker()
	require.ErrorContains(t, <-result, "is final: the proxy is being deleted")
	fx.awaitDeleted()
}
