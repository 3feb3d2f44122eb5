package fleet

import (
	"context"
	"fmt"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// FromMarks reconstructs a proxy from an instance's marks, without calling Temporal. The proxy
// has the instance's UID and no user-data content. An error names the invalid mark.
func FromMarks(m adoption.Marks) (v1.Proxy, error) {
	p, _, err := proxyOfMarks(m)
	return p, err
}

// Adopt starts the proxy described by an instance's marks. The workflow takes over the instance
// and its UID, and observes the instance before changing anything.
// Errors: *ConflictError if the workflow exists, ErrUnavailable, or those of FromMarks.
func (c *Client) Adopt(ctx context.Context, m adoption.Marks) error {
	p, in, err := proxyOfMarks(m)
	if err != nil {
		return err
	}
	p.Metadata.UID = "" // only a workflow that has run may claim the UID
	reuse := enums.WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE
	if m.Orphan {
		reuse = enums.WORKFLOW_ID_REUSE_POLICY_ALLOW_DUPLICATE
	}
	_, err = c.temporal.ExecuteWorkflow(ctx, client.StartWorkflowOptions{
		ID: proxy.WorkflowID(p.Metadata.Namespace, p.Metadata.Name), TaskQueue: c.taskQueue,
		WorkflowIDConflictPolicy: enums.WORKFLOW_ID_CONFLICT_POLICY_FAIL, WorkflowIDReusePolicy: reuse,
		WorkflowExecutionErrorWhenAlreadyStarted: true,
		StaticSummary:                            fmt.Sprintf("proxy %s on %s, adopted", m.Owner, m.Provider),
		Memo:                                     map[string]any{proxy.MemoProxy: initialMemo(p)},
	}, proxy.WorkflowType, in)
	if temporalerr.HasType[*serviceerror.WorkflowExecutionAlreadyStarted](err) {
		return &ConflictError{Field: "owner mark", Value: m.Owner, Problem: "already has a workflow"}
	}
	return temporalerr.Translate(err)
}

func proxyOfMarks(m adoption.Marks) (v1.Proxy, proxy.Input, error) {
	namespace, name, ok := v1.NamesOf(m.Owner)
	if !ok {
		return v1.Proxy{}, proxy.Input{}, fmt.Errorf("owner mark: %.80q is not <namespace>/<name> of two DNS labels", m.Owner)
	}
	in, err := proxy.FromMark(m.Provider, m.UID, m.ID, m.SpecMark)
	meta := v1.Metadata{Namespace: namespace, Name: name, UID: m.UID, Pool: in.Pool}
	return v1.Proxy{Metadata: meta, Spec: in.Spec}, in, err
}
