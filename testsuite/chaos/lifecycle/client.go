package lifecycle

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	sdk "go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	updateTimeout = 8 * time.Second
	retryInterval = 500 * time.Millisecond
	// conflictTimeout is how long a client retries an operation that returns errConflict.
	conflictTimeout = 10 * time.Second
)

// errConflict means that the proxy's current state does not allow the operation.
var errConflict = errors.New("refused")

// proxyClient sends the operations of one proxy in order, and retries each with the same request
// ID until it is accepted.
type proxyClient struct {
	fleet       *fleet.Client
	temporal    sdk.Client
	accepted    *atomic.Int64
	expectation expectation
}

// run executes ops until faultCtx is done. An operation in flight continues until ctx is done.
func (c *proxyClient) run(ctx, faultCtx context.Context, ops []operation) {
	for _, op := range ops {
		if sleep.For(faultCtx, op.After) != nil {
			return
		}
		if op.Kind == kindCreate && !c.waitDeleted(faultCtx) {
			return
		}
		if op.Renew {
			_ = c.temporal.SignalWorkflow(ctx, c.id(), "", proxy.SignalHint, proxy.Hint{Renew: true})
		}
		if !c.sendUntilAccepted(ctx, op) {
			return
		}
	}
}

// sendUntilAccepted retries op until it is accepted or has conflicted for conflictTimeout. It
// returns false if ctx is done first.
func (c *proxyClient) sendUntilAccepted(ctx context.Context, op operation) bool {
	start := time.Now()
	for attempt := 1; ; attempt++ {
		c.expectation.Pending = string(op.Kind)
		p, err := c.send(ctx, op)
		switch {
		case err == nil:
			c.accept(op, p, attempt)
			return true
		case errors.Is(err, errConflict) && time.Since(start) > conflictTimeout:
			c.expectation.Pending = ""
			return true
		}
		c.expectation.Pending = string(op.Kind) + ": " + err.Error()
		if sleep.For(ctx, retryInterval) != nil {
			return false
		}
	}
}

// accept applies op to the expected state. Only the response to the first attempt reliably
// identifies the instance that a replace targets.
func (c *proxyClient) accept(op operation, p v1.Proxy, attempt int) {
	c.accepted.Add(1)
	c.expectation.Pending = ""
	switch op.Kind {
	case kindCreate:
		c.expectation.Exists, c.expectation.Held, c.expectation.Spec = true, false, op.Spec
	case kindChange:
		c.expectation.Spec = op.Spec
	case kindHold, kindResume:
		c.expectation.Held = op.Kind == kindHold
	case kindDelete:
		c.expectation.Exists = false
	case kindReplace:
		if attempt == 1 {
			c.expectation.Replaced = p.Status.ProviderID
		}
	}
}

func (c *proxyClient) send(ctx context.Context, op operation) (v1.Proxy, error) {
	switch op.Kind {
	case kindCreate, kindChange:
		p := v1.Proxy{Metadata: v1.Metadata{Namespace: scenario.Namespace, Name: c.expectation.Name}, Spec: op.Spec}
		p, _, err := c.fleet.Apply(ctx, p, fleet.Request{ID: op.RequestID})
		return p, err
	case kindDelete:
		p, err := c.fleet.Delete(ctx, scenario.Namespace, c.expectation.Name, "chaos", fleet.Request{})
		if errors.Is(err, fleet.ErrNotFound) {
			err = nil // an earlier attempt succeeded, but its response was lost
		}
		return p, err
	case kindHold:
		return c.update(ctx, op, proxy.HoldInput{Reason: "Chaos"})
	case kindReplace, kindResume:
		return c.update(ctx, op, proxy.ReasonInput{Reason: "chaos"})
	default:
		return v1.Proxy{}, errors.New("no such operation: " + string(op.Kind))
	}
}

// update sends a workflow update with the operation's request ID.
func (c *proxyClient) update(ctx context.Context, op operation, arg any) (v1.Proxy, error) {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	h, err := c.temporal.UpdateWorkflow(ctx, sdk.UpdateWorkflowOptions{
		WorkflowID: c.id(), UpdateID: op.RequestID, UpdateName: string(op.Kind), Args: []any{arg},
		WaitForStage: sdk.WorkflowUpdateStageCompleted,
	})
	var r proxy.UpdateResult
	if err == nil {
		err = h.Get(ctx, &r)
	}
	if app, ok := errors.AsType[*temporal.ApplicationError](err); ok && app.Type() == proxy.ErrConflict {
		err = errors.Join(errConflict, err)
	}
	return r.Proxy, err
}

// waitDeleted waits until the proxy does not exist. It returns false if faultCtx is done first.
func (c *proxyClient) waitDeleted(faultCtx context.Context) bool {
	for {
		if _, err := c.fleet.Get(faultCtx, scenario.Namespace, c.expectation.Name); errors.Is(err, fleet.ErrNotFound) {
			return true
		}
		if sleep.For(faultCtx, retryInterval) != nil {
			return false
		}
	}
}

func (c *proxyClient) id() string { return proxy.WorkflowID(scenario.Namespace, c.expectation.Name) }
