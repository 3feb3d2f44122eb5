package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// PageSize is the number of rows per request. A decoded row takes about 10 KiB, several times
// the size of the proxy extracted from it.
const PageSize = 250

// List returns the proxies of a namespace, or of all namespaces for "", sorted by namespace and
// name. It is eventually consistent. A workflow started without a memo, as by the Temporal CLI,
// is omitted until a worker has run it.
func (c *Client) List(ctx context.Context, namespace string) ([]v1.Proxy, error) {
	if namespace != "" && !v1.IsName(namespace) {
		return nil, &v1.FieldError{Field: "metadata.namespace", Value: namespace, Problem: "is not a DNS label"}
	}
	var all []v1.Proxy
	for info, err := range c.Scan(ctx, OpenRuns(namespace)) {
		if err != nil {
			return nil, err
		}
		p, err := c.Proxy(info)
		switch {
		case err == nil:
			all = append(all, p)
		case codec.IsUnreadable(err):
			// A missing codec key could hide most of the fleet, so fail the whole list.
			return nil, err
		default: // skip a corrupt memo; Get reports the error
		}
	}
	return SortUnique(all), nil
}

// SortUnique sorts proxies and removes duplicates. A proxy that continues as new between two
// pages appears on both.
func SortUnique(all []v1.Proxy) []v1.Proxy {
	slices.SortFunc(all, Compare)
	return slices.CompactFunc(all, func(a, b v1.Proxy) bool { return Compare(a, b) == 0 })
}

// OpenRuns returns the query for the proxies of a namespace, or of all namespaces for "".
func OpenRuns(namespace string) string {
	return runsQuery("=", namespace)
}

func runsQuery(operator, namespace string) string {
	return fmt.Sprintf("WorkflowType = '%s' AND ExecutionStatus %s 'Running' AND WorkflowId STARTS_WITH '%s'",
		proxy.WorkflowType, operator, proxy.IDPrefix(namespace))
}

// Scan yields the rows that match query, holding one page in memory at a time. It stops after
// yielding an error.
func (c *Client) Scan(ctx context.Context, query string) iter.Seq2[*workflow.WorkflowExecutionInfo, error] {
	return func(yield func(*workflow.WorkflowExecutionInfo, error) bool) {
		for next, more := []byte(nil), true; more; more = len(next) > 0 {
			page, err := c.ListPage(ctx, query, PageSize, next)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, info := range page.GetExecutions() {
				if !yield(info, nil) {
					return
				}
			}
			next = page.GetNextPageToken()
		}
	}
}

// ListPage returns one page of at most size rows.
func (c *Client) ListPage(
	ctx context.Context, query string, size int, token []byte,
) (*workflowservice.ListWorkflowExecutionsResponse, error) {
	page, err := c.temporal.ListWorkflow(ctx, &workflowservice.ListWorkflowExecutionsRequest{
		Query: query, PageSize: int32(size), NextPageToken: token, //nolint:gosec // a constant of a few hundred
	})
	return page, Translate(err)
}

// allShown returns the proxies that a query finds, without those that cannot be shown.
func (c *Client) allShown(ctx context.Context, query string) ([]v1.Proxy, error) {
	return Collect(ctx, c, query, func(p v1.Proxy) v1.Proxy { return p })
}

// Collect returns project(p) for each decodable proxy that matches query. It never returns a
// partial list.
func Collect[T any](ctx context.Context, c *Client, query string, project func(v1.Proxy) T) (all []T, _ error) {
	for info, err := range c.Scan(ctx, query) {
		if err != nil {
			return nil, err
		}
		if p, err := c.Proxy(info); err == nil {
			all = append(all, project(p))
		}
	}
	return all, nil
}

func Compare(a, b v1.Proxy) int {
	return cmp.Or(
		strings.Compare(a.Metadata.Namespace, b.Metadata.Namespace),
		strings.Compare(a.Metadata.Name, b.Metadata.Name),
	)
}

// ErrNotStarted means that a workflow has no memo: it was started by another client, and no
// worker has validated its input yet.
var ErrNotStarted = errors.New("no worker has picked up the proxy yet")

// Proxy decodes a workflow's memo and fills in the derived fields.
func (c *Client) Proxy(info *workflow.WorkflowExecutionInfo) (v1.Proxy, error) {
	p, err := c.Memo(info)
	if err == nil && p.Metadata.UID == "" { // still the initial memo
		p.Metadata.UID, p.Metadata.CreatedAt = info.GetFirstRunId(), info.GetStartTime().AsTime()
		p.Status.Since = p.Metadata.CreatedAt
	}
	return WithOpenProxy(p), err
}

// WithOpenProxy adds the default OpenProxy condition to a serving proxy that has none. Setting
// it in the workflow would cost a history event per proxy.
func WithOpenProxy(p v1.Proxy) v1.Proxy {
	if _, known := p.Status.Condition(v1.ConditionOpenProxy); known || !p.Status.Serving() {
		return p
	}
	c := v1.NoSecondProber()
	c.LastTransitionTime = p.Status.Since
	// Allocate the exact size; append would waste capacity on thousands of cached proxies.
	all := make([]v1.Condition, len(p.Status.Conditions)+1)
	all[copy(all, p.Status.Conditions)] = c
	p.Status.Conditions = all
	return p
}

// Memo decodes a workflow's memo as stored.
func (c *Client) Memo(info *workflow.WorkflowExecutionInfo) (v1.Proxy, error) {
	id := info.GetExecution().GetWorkflowId()
	memo, ok := info.GetMemo().GetFields()[proxy.MemoProxy]
	if !ok {
		return v1.Proxy{}, fmt.Errorf("%w: %s: %w", ErrNoWorker, id, ErrNotStarted)
	}
	var p v1.Proxy
	if err := c.memos.FromPayload(memo, &p); err != nil {
		return p, fmt.Errorf("reading the memo of %s: %w", id, err)
	}
	return p, nil
}
