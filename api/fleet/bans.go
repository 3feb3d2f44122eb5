package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/sdk/client"
	"golang.org/x/sync/semaphore"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/workflows/feedback"
)

// bansTimeout is short because discovery polls the bans every few seconds.
const bansTimeout = 2 * time.Second

// banCache is the last answer of the feedback workflow.
//
// Temporal bills each query as an action, and a busy gateway asks for the bans every second. Describing a workflow is
// free, and its state is a function of its history. So a query is sent only if the history has grown.
type banCache struct {
	lock *semaphore.Weighted // guards the rest, and is held during calls

	run    *workflow.WorkflowExecutionInfo // as described before the query; nil if no run was open
	answer feedbackmsg.Snapshot
	// revisionBase is added to the workflow's revision. A new workflow counts from zero again, and would otherwise reach
	// a caller's revision with other bans.
	revisionBase int64
	losses       int64
}

func newBanCache() *banCache { return &banCache{lock: semaphore.NewWeighted(1)} }

// Bans returns the current bans, or only their revision if it equals the given one. The result is empty unless the
// feedback workflow is open. It needs a worker if that workflow has changed since the last call.
// Errors: ErrUnavailable.
func (c *Client) Bans(ctx context.Context, revision int64) (bans feedbackmsg.Snapshot, err error) {
	ctx, cancel := context.WithTimeout(ctx, bansTimeout)
	defer cancel()
	name, err := c.installationName(ctx)
	if err != nil {
		return feedbackmsg.Snapshot{}, err
	}
	cache := c.bans
	if err := cache.lock.Acquire(ctx, 1); err != nil {
		return feedbackmsg.Snapshot{}, temporalerr.Translate(err)
	}
	defer cache.lock.Release(1)
	if err := c.refreshBans(ctx, feedback.WorkflowID(name)); err != nil {
		return feedbackmsg.Snapshot{}, err
	}
	bans = feedbackmsg.Snapshot{
		Revision: cache.revisionBase + cache.answer.Revision, Dropped: cache.answer.Dropped, Losses: cache.losses,
	}
	if revision != bans.Revision {
		bans.Bans = cloneByDomain(cache.answer.Bans)
		bans.Lifts = cloneByDomain(cache.answer.Lifts)
	}
	return bans, nil
}

func (c *Client) refreshBans(ctx context.Context, id string) error {
	cache := c.bans
	described, err := c.describeOpen(ctx, id)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}

	run := described.GetWorkflowExecutionInfo()
	isSameRun := run.GetExecution().GetRunId() == cache.run.GetExecution().GetRunId()
	// A signal that arrives during a workflow task enters the history only when that task ends.
	hasNews := run.GetHistoryLength() != cache.run.GetHistoryLength() || described.GetPendingWorkflowTask() != nil
	if isSameRun && !hasNews {
		return nil
	}

	if !isSameRun && cache.run != nil {
		if err := c.leaveFeedbackRun(ctx, id, run); err != nil {
			return err
		}
	}
	if run == nil {
		return nil
	}

	answer, err := c.queryBans(ctx, run, cache.answer.Revision)
	if err != nil {
		return err
	}
	if answer.Revision != cache.answer.Revision { // otherwise it omits the lists
		cache.answer = answer
	}
	cache.run = run
	return nil
}

// leaveFeedbackRun empties the cache, unless next has inherited the state of the cached run. next may be nil.
func (c *Client) leaveFeedbackRun(ctx context.Context, id string, next *workflow.WorkflowExecutionInfo) error {
	cache := c.bans
	ended, err := c.describe(ctx, id, cache.run.GetExecution().GetRunId())
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	hasContinued := ended.GetStatus() == enums.WORKFLOW_EXECUTION_STATUS_CONTINUED_AS_NEW
	if hasContinued && next.GetFirstRunId() == ended.GetFirstRunId() {
		return nil
	}
	if ended.GetStatus() != enums.WORKFLOW_EXECUTION_STATUS_CANCELED { // which is how an operator clears the bans
		cache.losses++
	}
	cache.revisionBase += cache.answer.Revision + 1
	cache.answer = feedbackmsg.Snapshot{}
	cache.run = nil
	return nil
}

// queryBans names the run, so that the answer belongs to the history that was described. If the run has closed since,
// it gives its last state, and the next call notices the end.
func (c *Client) queryBans(
	ctx context.Context, run *workflow.WorkflowExecutionInfo, revision int64,
) (bans feedbackmsg.Snapshot, _ error) {
	id := run.GetExecution().GetWorkflowId()
	resp, err := c.temporal.QueryWorkflowWithOptions(ctx, &client.QueryWorkflowWithOptionsRequest{
		WorkflowID: id, RunID: run.GetExecution().GetRunId(), QueryType: feedback.QueryBans, Args: []any{revision},
	})
	err = temporalerr.Translate(err)
	switch {
	case errors.Is(err, ErrNotFound):
		return feedbackmsg.Snapshot{}, fmt.Errorf("%w: %s was deleted while it was being read; try again", ErrUnavailable, id)
	case err != nil:
		return feedbackmsg.Snapshot{}, err
	case resp.QueryRejected != nil:
		return feedbackmsg.Snapshot{}, pausedError(id)
	}
	err = resp.QueryResult.Get(&bans)
	return bans, err
}

func cloneByDomain(all map[string]map[string]int64) map[string]map[string]int64 {
	all = maps.Clone(all)
	for domain, byKey := range all {
		all[domain] = maps.Clone(byKey)
	}
	return all
}
