package visibility

import (
	"cmp"
	"errors"
	"fmt"

	"go.temporal.io/api/workflow/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// ErrNotStarted means that a workflow has no memo: it was started by another client, and no
// worker has validated its input yet.
var ErrNotStarted = errors.New("no worker has picked up the proxy yet")

// Proxy decodes a workflow's memo and fills in the derived fields.
func (r *Reader) Proxy(info *workflow.WorkflowExecutionInfo) (v1.Proxy, error) {
	p, err := r.Memo(info)
	if err == nil && p.Metadata.UID == "" { // still the initial memo
		p.Metadata.UID, p.Metadata.CreatedAt = FirstRunID(info), info.GetStartTime().AsTime()
		p.Status.Since = p.Metadata.CreatedAt
	}
	return WithOpenProxy(p), err
}

// FirstRunID returns the first run's ID for a workflow that has not published its state yet.
// Visibility leaves FirstRunId empty, but such a workflow is still in its first run.
func FirstRunID(info *workflow.WorkflowExecutionInfo) string {
	return cmp.Or(info.GetFirstRunId(), info.GetExecution().GetRunId())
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
func (r *Reader) Memo(info *workflow.WorkflowExecutionInfo) (v1.Proxy, error) {
	id := info.GetExecution().GetWorkflowId()
	memo, ok := info.GetMemo().GetFields()[proxy.MemoProxy]
	if !ok {
		return v1.Proxy{}, fmt.Errorf("%w: %s: %w", fleeterr.ErrNoWorker, id, ErrNotStarted)
	}
	var p v1.Proxy
	if err := r.Converter.FromPayload(memo, &p); err != nil {
		return p, fmt.Errorf("reading the memo of %s: %w", id, err)
	}
	return p, nil
}
