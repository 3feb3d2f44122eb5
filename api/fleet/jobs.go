package fleet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflow/v1"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// A Pool or a Proxy ends with its job if Temporal closes it for its timeout, or because its parent has closed. Its
// workflow runs no code then, so a worker deletes what it leaves behind.
//
// Only the closed run, as read from primary storage, is proof of that. A workflow that is missing proves nothing: it
// may have left retention, or the database may be empty or restored.
//
// A restored database can also time out a Pool that was started again, without a timeout, after the backup. So nothing
// is deleted while orphan collection is paused, which is the first step of a restore.

// parentCloseReason is the reason that the server records when it applies a parent close policy. Nothing else in a
// child's history tells that from a person's terminate, or from one for the size of the history.
const parentCloseReason = "by parent close policy"

// dueJobEnd is like jobEnd, but returns "" while orphan collection is paused.
func (c *Client) dueJobEnd(ctx context.Context, info *workflow.WorkflowExecutionInfo) (string, error) {
	how, err := c.jobEnd(ctx, info)
	if how == "" {
		return "", err
	}
	if paused, err := c.SchedulePaused(ctx, schedules.OrphanGC().ID); paused || err != nil {
		return "", err
	}
	return how, nil
}

// jobEnd returns how Temporal has ended a run with its job, such as "timed out", or "" if it has not.
func (c *Client) jobEnd(ctx context.Context, info *workflow.WorkflowExecutionInfo) (string, error) {
	if info.GetStatus() == enums.WORKFLOW_EXECUTION_STATUS_TIMED_OUT {
		return "timed out", nil
	}
	if info.GetStatus() != enums.WORKFLOW_EXECUTION_STATUS_TERMINATED || info.GetParentExecution() == nil {
		return "", nil
	}

	run := info.GetExecution()
	events := c.temporal.GetWorkflowHistory(ctx, run.GetWorkflowId(), run.GetRunId(), false,
		enums.HISTORY_EVENT_FILTER_TYPE_CLOSE_EVENT)
	if !events.HasNext() {
		return "", nil
	}
	last, err := events.Next()
	if err != nil {
		return "", temporalerr.Translate(err)
	}
	if last.GetWorkflowExecutionTerminatedEventAttributes().GetReason() != parentCloseReason {
		return "", nil
	}
	return "ended with its parent workflow", nil
}

// EndedPool is a Pool that has ended with its job, and whose members have been told to go.
type EndedPool struct {
	WorkflowID string
	How        string // such as "timed out"
	Members    int
}

// DeleteMembersOfEndedPools deletes the members of each Pool that has ended with its job. They drain as usual. It goes
// on after an error, and is safe to repeat.
func (m Members) DeleteMembersOfEndedPools(ctx context.Context) (ended []EndedPool, _ error) {
	staying, err := m.stayingByPool(ctx)
	if len(staying) == 0 {
		return nil, err
	}

	// A listing lags, so it only saves the reads of the Pools that seem to be open.
	query := fmt.Sprintf("WorkflowType = '%s' AND %s AND %s", pool.WorkflowType, poolIDRange, visibility.NotClosed)
	for info, err := range m.c.reader.Scan(ctx, query) {
		if err != nil {
			return nil, err
		}
		delete(staying, info.GetExecution().GetWorkflowId())
	}

	var errs []error
	for id, members := range staying {
		result, err := m.deleteIfPoolEnded(ctx, id, members)
		if result.Members > 0 {
			ended = append(ended, result)
		}
		if err != nil && !errors.Is(err, ErrNotFound) {
			errs = append(errs, fmt.Errorf("%s: %w", id, err))
		}
	}
	return ended, errors.Join(errs...)
}

// listingAge is how old a listing may be that stayingByPool shares with the Pools' own watches.
const listingAge = 5 * time.Second

// stayingByPool returns the members that are not about to go, by the workflow ID of their Pool.
func (m Members) stayingByPool(ctx context.Context) (map[string][]*v1.Proxy, error) {
	proxies, err := m.ProxiesSince(ctx, time.Now().Add(-listingAge))
	if codec.IsUnreadable(err) { // one memo with a missing codec key must not keep the other members
		proxies, err = visibility.Collect(ctx, m.c.reader, visibility.OpenRuns(""), func(p v1.Proxy) *v1.Proxy { return &p })
	}
	staying := map[string][]*v1.Proxy{}
	for _, p := range proxies {
		// A drain that gateways extend could last for an hour. Another delete ends that.
		isLeaving := p.Status.Phase == v1.PhaseDeleting && !p.DrainExtended()
		if p.Metadata.Pool != "" && !isLeaving {
			id := pool.WorkflowID(p.Metadata.Namespace, p.Metadata.Pool)
			staying[id] = append(staying[id], p)
		}
	}
	return staying, err
}

func (m Members) deleteIfPoolEnded(ctx context.Context, id string, members []*v1.Proxy) (EndedPool, error) {
	result := EndedPool{WorkflowID: id}
	latest, err := m.c.describeLatest(ctx, id)
	if err != nil || isOpen(latest.GetWorkflowExecutionInfo()) {
		return result, err
	}
	closed, err := m.c.lastRunWhere(ctx, latest.GetWorkflowExecutionInfo(), m.hasRunAsPool)
	if closed == nil {
		return result, err
	}
	result.How, err = m.c.dueJobEnd(ctx, closed)
	if result.How == "" {
		return result, err
	}

	for _, p := range members {
		belongs, err := m.belongsTo(ctx, closed, p)
		if err != nil {
			return result, err
		}
		if !belongs {
			continue
		}
		// A new Pool of this name takes over the members that are left, so look for one before each delete.
		current, err := m.c.describeRun(ctx, id, "")
		if err != nil || runIDOf(current) != runIDOf(latest) {
			return result, err
		}
		deletion := v1.Deletion{Reason: "pool " + p.Metadata.Pool + ": " + result.How}
		if err := m.DeleteMember(ctx, p.Metadata, deletion, false); err != nil {
			return result, err
		}
		result.Members++
	}
	return result, nil
}

// hasRunAsPool reports false for a run that no worker has taken, or that has failed for its input. Such a run has not
// taken the members over, so its end says nothing about them.
func (m Members) hasRunAsPool(info *workflow.WorkflowExecutionInfo) (bool, error) {
	memo, ok := info.GetMemo().GetFields()[pool.MemoPool]
	if !ok {
		return false, nil
	}
	var p v1.Pool
	err := m.c.reader.Converter.FromPayload(memo, &p)
	return p.Metadata.UID != "", err
}

// belongsTo reports false for a member that was adopted after its Pool had closed. After a restore, that is the member
// of a later Pool, which the database has never seen. Any other member that is younger was being created at the close.
func (m Members) belongsTo(ctx context.Context, closed *workflow.WorkflowExecutionInfo, p *v1.Proxy) (bool, error) {
	if p.Metadata.CreatedAt.Before(closed.GetCloseTime().AsTime()) {
		return true, nil
	}
	info, err := m.c.openRun(ctx, proxy.WorkflowID(p.Metadata.Namespace, p.Metadata.Name))
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return m.c.publishedUID(info) == info.GetFirstRunId(), nil // an adopted proxy has the UID of its instance
}

// DrainedAfterJob returns when the instance of a proxy that has ended with its job may be deleted: drainTimeout after
// its workflow closed. It returns the zero time for any other proxy. owner is the proxy's namespace/name.
func (c *Client) DrainedAfterJob(ctx context.Context, owner, uid string) (time.Time, error) {
	id, err := workflowIDOfOwner(owner)
	if err != nil {
		return time.Time{}, err
	}
	latest, err := c.describeLatest(ctx, id)
	if err != nil {
		return time.Time{}, err
	}

	hasUID := func(info *workflow.WorkflowExecutionInfo) (bool, error) { return c.publishedUID(info) == uid, nil }
	last, err := c.lastRunWhere(ctx, latest.GetWorkflowExecutionInfo(), hasUID)
	if last == nil {
		return time.Time{}, err
	}
	if how, err := c.dueJobEnd(ctx, last); how == "" {
		return time.Time{}, err
	}
	p, err := c.reader.Memo(last)
	if err != nil {
		return time.Time{}, err
	}
	return last.GetCloseTime().AsTime().Add(p.Spec.DrainTimeout.Or(0)), nil
}

// lastRunWhere returns latest if it matches, or else the last earlier run of its workflow ID that does. It returns nil
// if it finds none.
//
// Only a listing finds the earlier runs, newest first. One that lags could skip the run that counts, so it is believed
// only if it has latest, which is younger than all of them.
func (c *Client) lastRunWhere(
	ctx context.Context, latest *workflow.WorkflowExecutionInfo,
	matches func(*workflow.WorkflowExecutionInfo) (bool, error),
) (*workflow.WorkflowExecutionInfo, error) {
	isMatch, err := matches(latest)
	if err != nil {
		return nil, err
	}
	if isMatch {
		return latest, nil
	}

	id := latest.GetExecution().GetWorkflowId()
	hasLatest := false
	for listed, err := range c.reader.Scan(ctx, "WorkflowId = '"+id+"'") {
		if err != nil {
			return nil, err
		}
		run := listed.GetExecution().GetRunId()
		hasLatest = hasLatest || run == latest.GetExecution().GetRunId()
		isMatch, err := matches(listed)
		switch {
		case err != nil:
			return nil, err
		case isMatch && hasLatest:
			return c.describe(ctx, id, run)
		case isMatch:
			return nil, nil // the listing lags
		}
	}
	return nil, nil
}
