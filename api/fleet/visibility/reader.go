// Package visibility lists proxy workflows through Temporal Visibility and decodes their memos.
package visibility

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// PageSize is the number of rows per request. A decoded row takes about 10 KiB, several times
// the size of the proxy extracted from it.
const PageSize = 250

// Reader lists and decodes proxies.
type Reader struct {
	Temporal  client.Client
	Converter converter.DataConverter // decodes memos
}

// NewReader returns a Reader with the default data converter.
func NewReader(c client.Client) *Reader {
	return &Reader{Temporal: c, Converter: converter.GetDefaultDataConverter()}
}

// SortUnique sorts proxies and removes duplicates. A proxy that continues as new between two
// pages appears on both.
func SortUnique(all []v1.Proxy) []v1.Proxy {
	slices.SortFunc(all, Compare)
	return slices.CompactFunc(all, func(a, b v1.Proxy) bool { return Compare(a, b) == 0 })
}

// NotClosed is the condition that a run is open, which includes a paused one. It names the closed states, because a
// server that cannot pause workflows rejects the word "Paused".
const NotClosed = "ExecutionStatus NOT IN " +
	"('Completed', 'Failed', 'Canceled', 'Terminated', 'ContinuedAsNew', 'TimedOut')"

// OnQueue returns the condition that a run is on a task queue. It leaves out the other applications of the namespace.
func OnQueue(name string) string { return "TaskQueue = '" + name + "'" }

// OpenRuns returns the query for the proxies of a namespace, or of all namespaces for "".
func OpenRuns(namespace string) string {
	return runsQuery("=", namespace)
}

// ClosedRuns returns the query for the closed runs of all proxies.
func ClosedRuns() string { return runsQuery("!=", "") }

// AllRuns returns the query for the open and closed runs of all proxies.
func AllRuns() string {
	return fmt.Sprintf("WorkflowType = '%s' AND WorkflowId STARTS_WITH '%s'", proxy.WorkflowType, proxy.IDPrefix(""))
}

func runsQuery(operator, namespace string) string {
	return fmt.Sprintf("WorkflowType = '%s' AND ExecutionStatus %s 'Running' AND WorkflowId STARTS_WITH '%s'",
		proxy.WorkflowType, operator, proxy.IDPrefix(namespace))
}

// Scan yields the rows that match query, holding one page in memory at a time. It stops after
// yielding an error.
func (r *Reader) Scan(ctx context.Context, query string) iter.Seq2[*workflow.WorkflowExecutionInfo, error] {
	return func(yield func(*workflow.WorkflowExecutionInfo, error) bool) {
		for next, more := []byte(nil), true; more; more = len(next) > 0 {
			page, err := r.ListPage(ctx, query, PageSize, next)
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
func (r *Reader) ListPage(
	ctx context.Context, query string, size int, token []byte,
) (*workflowservice.ListWorkflowExecutionsResponse, error) {
	page, err := r.Temporal.ListWorkflow(ctx, &workflowservice.ListWorkflowExecutionsRequest{
		Query: query, PageSize: int32(size), NextPageToken: token, //nolint:gosec // page sizes are small
	})
	return page, temporalerr.Translate(err)
}

// Collect returns project(p) for each decodable proxy that matches query. It never returns a
// partial list.
func Collect[T any](ctx context.Context, r *Reader, query string, project func(v1.Proxy) T) (all []T, _ error) {
	for info, err := range r.Scan(ctx, query) {
		if err != nil {
			return nil, err
		}
		if p, err := r.Proxy(info); err == nil {
			all = append(all, project(p))
		}
	}
	return all, nil
}

// Compare orders proxies by namespace and name.
func Compare(a, b v1.Proxy) int {
	return cmp.Or(
		strings.Compare(a.Metadata.Namespace, b.Metadata.Namespace),
		strings.Compare(a.Metadata.Name, b.Metadata.Name),
	)
}
