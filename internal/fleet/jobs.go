package fleet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflow/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/fleet/fleeterr"
	"github.com/egressfleet/egressfleet/internal/fleet/visibility"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// A Pool or a Proxy ends with its job if Temporal closes it for its timeout, or because its parent has closed. Its
// workflow runs no code then, so a worker deletes what it leaves behind.
//
// Only the closed run, as read from primary storage, is proof of that. A workflow that is missing proves nothing: it
// may have left retention, or the database may be empty or restored.

// parentCloseReason is the reason that the server records when it applies a parent close policy. Nothing else in a
// child's history tells that from a person's terminate, or from one for the size of the history.
const parentCloseReason = "by parent close policy"

// jobEnd returns how Temporal has ended a run with its job, as a predicate, or "" if it has not.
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
		return "", fleeterr.Translate(err)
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
	if err != nil {
		return result, err
	}
	closed := latest.GetWorkflowExecutionInfo()
	result.How, err = m.c.jobEnd(ctx, closed)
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

// DrainedAfterJob returns the end of the drain of a proxy that has ended with its job, which began when its workflow
// closed. It returns the zero time for any other proxy. owner is its namespace/name.
func (c *Client) DrainedAfterJob(ctx context.Context, owner, uid string) (time.Time, error) {
	last, p, err := c.lastRunOf(ctx, proxy.IDPrefix("")+owner, uid)
	if last == nil {
		return time.Time{}, err
	}
	how, err := c.jobEnd(ctx, last)
	if how == "" {
		return time.Time{}, err
	}
	return last.GetCloseTime().AsTime().Add(p.Spec.DrainTimeout.Or(0)), nil
}

// lastRunOf returns the latest run of the proxy with a UID, and its memo. It returns nil if it finds none.
func (c *Client) lastRunOf(ctx context.Context, id, uid string) (*workflow.WorkflowExecutionInfo, v1.Proxy, error) {
	if _, _, err := proxy.NamesOf(id); err != nil {
		return nil, v1.Proxy{}, fmt.Errorf("owner mark: %w", err)
	}
	latest, err := c.describeLatest(ctx, id)
	if err != nil {
		return nil, v1.Proxy{}, err
	}
	if p, err := c.reader.Memo(latest.GetWorkflowExecutionInfo()); err == nil && p.Metadata.UID == uid {
		return latest.GetWorkflowExecutionInfo(), p, nil
	}

	// The next job has taken the name. Only a listing finds the earlier runs, which it has in the order of their closes.
	query := fmt.Sprintf("WorkflowId = '%s' AND ExecutionStatus != 'ContinuedAsNew' AND %s", id, visibility.ClosedRuns())
	for listed, err := range c.reader.Scan(ctx, query) {
		if err != nil {
			return nil, v1.Proxy{}, err
		}
		if p, err := c.reader.Memo(listed); err == nil && p.Metadata.UID == uid {
			info, err := c.describe(ctx, id, listed.GetExecution().GetRunId())
			return info, p, err
		}
	}
	return nil, v1.Proxy{}, nil
}
