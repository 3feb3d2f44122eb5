package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

var errPoolNotStarted = errors.New("no worker has picked up the pool yet")

// GetPool returns a Pool whose workflow is open. It is strongly consistent and needs no worker.
// Errors: ErrNoPool, ErrUnavailable.
func (c *Client) GetPool(ctx context.Context, namespace, name string) (v1.Pool, error) {
	info, err := c.openRun(ctx, pool.WorkflowID(namespace, name))
	if err != nil {
		return v1.Pool{}, poolError(err, namespace, name)
	}
	return c.decodePool(info)
}

// poolIDRange matches the workflow ID of every Pool. SQLite answers it from an index, whereas for the
// workflow type or STARTS_WITH it reads every retained run. The bounds omit the prefix's slash, because
// collations disagree on how punctuation sorts.
const poolIDRange = "WorkflowId BETWEEN 'pool' AND 'poom'"

// ListPools returns the Pools of a namespace, or of all namespaces for "", sorted by namespace and
// name. It is eventually consistent, and omits a Pool that the Temporal CLI started until a worker
// has run it.
func (c *Client) ListPools(ctx context.Context, namespace string) ([]v1.Pool, error) {
	// Visibility shows no open run for a moment when a Pool continues as new, as all do when a worker
	// starts. So the runs that have just done that are listed too.
	query := fmt.Sprintf("WorkflowType = '%s' AND %s AND (%s OR (ExecutionStatus = 'ContinuedAsNew' AND %s))",
		pool.WorkflowType, poolIDRange, visibility.NotClosed, proxy.ClosedSince(time.Now().Add(-time.Minute)))
	if namespace != "" {
		if err := checkName("metadata.namespace", namespace); err != nil {
			return nil, err
		}
		query += fmt.Sprintf(" AND WorkflowId STARTS_WITH '%s'", pool.WorkflowID(namespace, ""))
	}
	runs, err := c.openPoolRuns(ctx, query)
	if err != nil {
		return nil, err
	}
	var all []v1.Pool
	for _, info := range runs {
		switch p, err := c.decodePool(info); {
		case err == nil:
			all = append(all, p)
		case codec.IsUnreadable(err):
			return nil, err
		}
	}
	slices.SortFunc(all, fleetview.ComparePools)
	return all, nil
}

// openPoolRuns returns an open run of each listed workflow that has one, by workflow ID. It describes
// those of which only closed runs are listed.
func (c *Client) openPoolRuns(ctx context.Context, query string) (map[string]*workflow.WorkflowExecutionInfo, error) {
	runs := map[string]*workflow.WorkflowExecutionInfo{}
	for info, err := range c.reader.Scan(ctx, query) {
		if err != nil {
			return nil, err
		}
		if id := info.GetExecution().GetWorkflowId(); !isOpen(runs[id]) {
			runs[id] = info
		}
	}
	for id, info := range runs {
		if isOpen(info) {
			continue
		}
		open, err := c.openRun(ctx, id)
		switch {
		case errors.Is(err, ErrNotFound):
			delete(runs, id)
		case err != nil:
			return nil, err
		default:
			runs[id] = open
		}
	}
	return runs, nil
}

// PoolTimeline returns a Pool's recent events, oldest first. It needs a worker.
// Errors: ErrNoPool, ErrUnavailable.
func (c *Client) PoolTimeline(ctx context.Context, namespace, name string) ([]v1.PoolEvent, error) {
	events, err := queryTimeline[v1.PoolEvent](ctx, c, pool.WorkflowID(namespace, name))
	return events, poolError(err, namespace, name)
}

// WaitPoolGone blocks until the Pool's workflow has closed. It returns an error if the workflow
// was terminated, which leaves the members running.
func (c *Client) WaitPoolGone(ctx context.Context, namespace, name string) error {
	err := c.temporal.GetWorkflow(ctx, pool.WorkflowID(namespace, name), "").Get(ctx, nil)
	if failure, ok := errors.AsType[*temporal.WorkflowExecutionError](err); ok {
		return fmt.Errorf("the workflow of pool %s/%s closed before its members were deleted: %w", namespace, name, failure)
	}
	if err = temporalerr.Translate(err); errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

func (c *Client) decodePool(info *workflow.WorkflowExecutionInfo) (p v1.Pool, err error) {
	id := info.GetExecution().GetWorkflowId()
	memo, ok := info.GetMemo().GetFields()[pool.MemoPool]
	if !ok {
		return p, fmt.Errorf("%w: %s: %w", ErrNoWorker, id, errPoolNotStarted)
	}
	if err := c.reader.Converter.FromPayload(memo, &p); err != nil {
		return p, fmt.Errorf("reading the memo of %s: %w", id, err)
	}
	if p.Metadata.UID == "" { // still the initial memo
		p.Metadata.UID, p.Metadata.CreatedAt = visibility.FirstRunID(info), info.GetStartTime().AsTime()
	}
	return p, nil
}

// poolError turns ErrNotFound into ErrNoPool.
func poolError(err error, namespace, name string) error {
	if errors.Is(err, ErrNotFound) {
		return fmt.Errorf("%w: %s/%s", ErrNoPool, namespace, name)
	}
	return err
}
