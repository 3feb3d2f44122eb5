package pool

import (
	"github.com/egressfleet/egressfleet/workflows/internal/resource"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Names used in Temporal. Changing one breaks running workflows and their callers. A Pool runs on
// proxy.TaskQueue, and rejects updates with the error types of package proxy.
const (
	WorkflowType = "Pool"

	UpdateApply  = proxy.UpdateApply
	UpdateDelete = proxy.UpdateDelete
	UpdateScale  = "scale"
	UpdateRotate = "rotate"

	SignalDelete = proxy.SignalDelete
	// SignalUse reports that a client has used the Pool, and wakes it. It has no payload.
	SignalUse = "use"
	// SignalRenew requests continue-as-new. It has no payload. A worker sends it when it starts.
	SignalRenew = "renew"

	QueryStatus   = proxy.QueryStatus
	QueryTimeline = proxy.QueryTimeline

	// MemoPool is the memo key of the redacted v1.Pool.
	MemoPool = "pool"

	idPrefix = "pool/"
)

// WorkflowID returns the workflow ID of a Pool.
func WorkflowID(namespace, name string) string { return idPrefix + namespace + "/" + name }

// NamesOf is the inverse of WorkflowID.
func NamesOf(workflowID string) (namespace, name string, err error) {
	return resource.NamesOf(idPrefix, workflowID)
}
