package realserver

import (
	"cmp"
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// parentOf is a job that starts a child with Temporal's default options, and waits for ever.
func parentOf(ctx workflow.Context, child workflow.ChildWorkflowOptions, workflowType string, input any) error {
	workflow.ExecuteChildWorkflow(workflow.WithChildOptions(ctx, child), workflowType, input)
	return workflow.Await(ctx, func() bool { return false })
}

// startAsChild returns a function that ends the parent, and waits until Temporal has closed the child.
func (fx *fixture) startAsChild(id, workflowType string, input any) (endParent func()) {
	fx.t.Helper()
	fx.unrecordable = true
	queue := "jobs-" + rand.Text()
	w := worker.New(fx.temporal, queue, worker.Options{DeadlockDetectionTimeout: time.Minute})
	w.RegisterWorkflow(parentOf)
	require.NoError(fx.t, w.Start())
	fx.t.Cleanup(w.Stop)
	child := workflow.ChildWorkflowOptions{WorkflowID: id, TaskQueue: fx.queue}
	parent, err := fx.temporal.ExecuteWorkflow(fx.t.Context(), client.StartWorkflowOptions{TaskQueue: queue},
		parentOf, child, workflowType, input)
	require.NoError(fx.t, err)
	return func() {
		require.NoError(fx.t, fx.temporal.TerminateWorkflow(fx.t.Context(), parent.GetID(), "", "test"))
		require.Error(fx.t, fx.temporal.GetWorkflow(fx.t.Context(), id, "").Get(fx.t.Context(), nil))
	}
}

func (fx *fixture) terminateByHand(id string) {
	require.NoError(fx.t, fx.temporal.TerminateWorkflow(fx.t.Context(), id, "", "test"))
}

// sweepThrough makes clearEnded call before ahead of each of its requests.
func (p *poolFixture) sweepThrough(before func(request any)) {
	c := dialWithHook(p.t, p.namespace, nil, func(_ string, request any, call func() error) error {
		before(request)
		return call()
	})
	p.sweeper = fleet.New(c, "test", fleet.WithTaskQueue(p.queue))
}

// clearEnded waits until n proxies are listed, and returns how many of them a worker's sweep deletes.
func (p *poolFixture) clearEnded(n int) (deleted int) {
	p.t.Helper()
	require.EventuallyWithT(p.t, func(c *assert.CollectT) {
		listing, err := p.Follow(p.t.Context())
		require.NoError(c, err)
		require.Len(c, listing.Proxies, n)
		_, err = p.GetPool(p.t.Context(), "default", p.name)
		pools, _ := p.ListPools(p.t.Context(), "")
		require.Equal(c, err == nil, len(pools) == 1, "the listing lags")
	}, waitFor, tick)
	ended, err := fleet.MembersOf(cmp.Or(p.sweeper, p.Client)).DeleteMembersOfEndedPools(p.t.Context())
	require.NoError(p.t, err)
	for _, e := range ended {
		deleted += e.Members
	}
	return deleted
}

// timeOutWithoutWorker returns once a new run of the Pool's name is listed as timed out.
func (p *poolFixture) timeOutWithoutWorker() {
	_, err := p.temporal.ExecuteWorkflow(p.t.Context(), client.StartWorkflowOptions{
		ID: p.poolID(), TaskQueue: "misspelt", WorkflowExecutionTimeout: time.Second,
	}, pool.WorkflowType, pool.Input{Spec: p.spec})
	require.NoError(p.t, err)
	require.EventuallyWithT(p.t, func(c *assert.CollectT) {
		query := &workflowservice.CountWorkflowExecutionsRequest{Query: "ExecutionStatus = 'TimedOut'"}
		count, err := p.temporal.CountWorkflow(p.t.Context(), query)
		require.NoError(c, err)
		require.Positive(c, count.GetCount())
	}, waitFor, tick)
}

func (p *poolFixture) deleteWorkflow(id string) {
	_, err := p.temporal.WorkflowService().DeleteWorkflowExecution(p.t.Context(),
		&workflowservice.DeleteWorkflowExecutionRequest{
			Namespace: p.namespace, WorkflowExecution: &common.WorkflowExecution{WorkflowId: id},
		})
	require.NoError(p.t, err)
}

func TestJob_TakesThePoolsMembersOnlyIfTemporalHasEndedIt(t *testing.T) {
	for name, tc := range map[string]struct {
		end     func(p *poolFixture, endParent func())
		deletes bool
	}{
		"the parent closes": {func(_ *poolFixture, endParent func()) { endParent() }, true},
		"the parent closes after a continue-as-new": {func(p *poolFixture, endParent func()) {
			first := p.temporal.GetWorkflow(p.t.Context(), p.poolID(), "").GetRunID()
			require.NoError(p.t, p.temporal.SignalWorkflow(p.t.Context(), p.poolID(), "", pool.SignalRenew, nil))
			require.Eventually(p.t, func() bool {
				return p.temporal.GetWorkflow(p.t.Context(), p.poolID(), "").GetRunID() != first
			}, waitFor, tick)
			require.Zero(p.t, p.clearEnded(2))
			endParent()
		}, true},
		"a person terminates the child": {func(p *poolFixture, endParent func()) {
			p.terminateByHand(p.poolID())
			endParent()
		}, false},
		"a new Pool has the name": {func(p *poolFixture, endParent func()) {
			endParent()
			p.applyPool()
		}, false},
		"a person terminates the new Pool": {func(p *poolFixture, endParent func()) {
			endParent()
			p.applyPool()
			p.terminateByHand(p.poolID())
		}, false},
		"the next Pool of that name never runs": {func(p *poolFixture, endParent func()) {
			endParent()
			p.timeOutWithoutWorker()
		}, true},
		"a person terminates it, and the next never runs": {func(p *poolFixture, _ func()) {
			p.terminateByHand(p.poolID())
			p.timeOutWithoutWorker()
		}, false},
		"a new Pool starts during the sweep": {func(p *poolFixture, endParent func()) {
			endParent()
			p.sweepThrough(func(request any) {
				if _, isLastCheck := request.(*workflowservice.DescribeScheduleRequest); isLastCheck {
					p.applyPool()
				}
			})
		}, false},
		"the listing lacks the run that a person has terminated": {func(p *poolFixture, endParent func()) {
			endParent()
			ofJob := p.temporal.GetWorkflow(p.t.Context(), p.poolID(), "").GetRunID()
			p.applyPool()
			p.terminateByHand(p.poolID())
			p.timeOutWithoutWorker()
			p.sweepThrough(func(request any) {
				list, isList := request.(*workflowservice.ListWorkflowExecutionsRequest)
				if isList && strings.Contains(list.GetQuery(), p.poolID()) {
					list.Query += " AND RunId = '" + ofJob + "'"
				}
			})
		}, false},
		"orphan collection is paused, as after a restore": {func(p *poolFixture, endParent func()) {
			require.EventuallyWithT(p.t, func(c *assert.CollectT) {
				require.NoError(c, p.EnsureSchedules(p.t.Context(), schedules.OrphanGC()))
				require.NoError(c, p.PauseSchedule(p.t.Context(), schedules.OrphanGC().ID, "restored"))
				paused, _ := p.SchedulePaused(p.t.Context(), schedules.OrphanGC().ID)
				require.True(c, paused)
			}, waitFor, tick)
			endParent()
		}, false},
		"the closed run is gone": {func(p *poolFixture, endParent func()) {
			endParent()
			p.deleteWorkflow(p.poolID())
			require.Eventually(p.t, func() bool {
				_, err := p.temporal.DescribeWorkflow(p.t.Context(), p.poolID(), "")
				return err != nil
			}, 2*waitFor, tick)
		}, false},
		"a person resets it": {func(p *poolFixture, endParent func()) {
			endParent()
			const firstTask = 4
			run := p.temporal.GetWorkflow(p.t.Context(), p.poolID(), "").GetRunID()
			_, err := p.temporal.ResetWorkflowExecution(p.t.Context(), &workflowservice.ResetWorkflowExecutionRequest{
				Namespace: p.namespace, WorkflowExecution: &common.WorkflowExecution{WorkflowId: p.poolID(), RunId: run},
				WorkflowTaskFinishEventId: firstTask, RequestId: rand.Text(),
			})
			require.NoError(p.t, err)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t, fastTiming())
			fx.isolate()
			p := poolOn(fx, 2)
			p.start()
			endParent := p.startAsChild(p.poolID(), pool.WorkflowType, pool.Input{Spec: p.spec})
			p.awaitComplete()
			tc.end(p, endParent)
			if !tc.deletes {
				require.Zero(t, p.clearEnded(2))
				return
			}
			require.Equal(t, 2, p.clearEnded(2))
			require.Eventually(t, func() bool { return len(p.backend.Instances()) == 0 }, waitFor, tick)
		})
	}
}

func TestJob_TakesALateMemberButNotOneAdoptedAfterARestore(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.isolate()
	fx.unrecordable = true
	p := poolOn(fx, 0)
	p.start()
	endParent := p.startAsChild(p.poolID(), pool.WorkflowType, pool.Input{Spec: p.spec})
	p.awaitComplete()
	endParent()

	for name, uid := range map[string]string{"late": "", "adopted": "of-a-later-pool"} {
		_, err := p.temporal.ExecuteWorkflow(t.Context(), client.StartWorkflowOptions{
			ID: proxy.WorkflowID("default", p.name+"-"+name), TaskQueue: p.queue,
		}, proxy.WorkflowType, proxy.Input{Spec: spec, Pool: p.name, UID: uid})
		require.NoError(t, err)
	}
	require.Equal(t, 1, p.clearEnded(2))
	require.NoError(t, p.WaitGone(t.Context(), "default", p.name+"-late"))
	kept, err := p.Get(t.Context(), "default", p.name+"-adopted")
	require.NoError(t, err)
	require.NotEqual(t, v1.PhaseDeleting, kept.Status.Phase)
}

func TestJob_GivesASingleProxyItsDrain(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	draining := spec
	draining.DrainTimeout = "1h"
	endParent := fx.startAsChild(fx.id(), proxy.WorkflowType, proxy.Input{Spec: draining})
	require.Eventually(t, func() bool { return fx.get().Status.Phase == v1.PhaseRunning }, waitFor, tick)
	ofJob := fx.get().Metadata.UID
	drained := func(c require.TestingT, uid string) time.Time {
		at, err := fx.DrainedAfterJob(t.Context(), "default/"+fx.name, uid)
		require.NoError(c, err)
		return at
	}
	require.Zero(t, drained(t, ofJob))

	endParent()
	info := fx.describe().GetWorkflowExecutionInfo()
	require.Equal(t, enums.WORKFLOW_EXECUTION_STATUS_TERMINATED, info.GetStatus())
	want := info.GetCloseTime().AsTime().Add(time.Hour)
	require.Equal(t, want, drained(t, ofJob))

	next, _ := fx.apply("next", spec)
	require.EventuallyWithT(t, func(c *assert.CollectT) { require.Equal(c, want, drained(c, ofJob)) }, waitFor, tick)
	fx.terminateByHand(fx.id())
	require.Zero(t, drained(t, next.Metadata.UID))
}

// Temporal shortens an activity's timeout to that of its workflow, here to less than the time until the next poll.
func TestJob_WithAShortTimeoutStillWaitsBetweenPolls(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.unrecordable = true
	fx.startWorker()
	_, err := fx.temporal.ExecuteWorkflow(t.Context(), client.StartWorkflowOptions{
		ID: fx.id(), TaskQueue: fx.queue, WorkflowExecutionTimeout: 10 * time.Minute,
	}, proxy.WorkflowType, proxy.Input{Spec: spec})
	require.NoError(t, err)
	fx.awaitRunning()
	_, byType := fx.countEvents(fx.runID())
	require.Zero(t, byType[enums.EVENT_TYPE_ACTIVITY_TASK_FAILED])
}
