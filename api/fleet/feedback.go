package fleet

import (
	"context"
	"fmt"
	"time"

	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/workflows/feedback"
	"github.com/egressfleet/egressfleet/workflows/installation"
)

// SendFeedback signals a batch to the feedback workflow. It is idempotent and needs no worker.
// Errors: ErrUnavailable.
func (c *Client) SendFeedback(ctx context.Context, b feedbackmsg.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	id := feedback.WorkflowID(c.installation)
	_, err := c.temporal.SignalWithStartWorkflow(ctx, id, feedback.SignalReports, b, client.StartWorkflowOptions{
		ID: id, TaskQueue: c.taskQueue, StaticSummary: "client reports about proxies",
	}, feedback.WorkflowType, feedback.Input{})
	return temporalerr.Translate(err)
}

// installationName is like Installation, but fails if there is none.
func (c *Client) installationName(ctx context.Context) (string, error) {
	name, err := c.Installation(ctx)
	if err == nil && name == "" {
		return "", fmt.Errorf("%w: no worker has started in this Temporal namespace", ErrUnavailable)
	}
	return name, err
}

// Installation looks the name up for a Client that has none, such as the CLI's. A Temporal namespace holds one
// installation. The name is empty if no worker has started there.
func (c *Client) Installation(ctx context.Context) (string, error) {
	if c.installation != "" {
		return c.installation, nil
	}
	query := fmt.Sprintf("WorkflowType = '%s' AND %s AND %s",
		installation.WorkflowType, c.onOwnQueue(), visibility.NotClosed)
	for info, err := range c.reader.Scan(ctx, query) {
		if err != nil {
			return "", err
		}
		if name, err := installation.NameOf(info.GetExecution().GetWorkflowId()); err == nil {
			return name, nil
		}
	}
	return "", nil
}

// HoldInstance is like Hold, but returns a *ConflictError if the proxy is already held or no
// longer has the observed instance.
func (c *Client) HoldInstance(ctx context.Context, observed v1.Proxy, h v1.Hold, requestID string) (v1.Proxy, error) {
	current, err := c.Get(ctx, observed.Metadata.Namespace, observed.Metadata.Name)
	switch {
	case err != nil:
		return v1.Proxy{}, err
	case current.Status.Held: // keep the existing hold's reason and duration
		return current, &ConflictError{Field: "status.held", Value: "true", Problem: "is already set by another request"}
	case current.Metadata.UID != observed.Metadata.UID ||
		!current.Status.InstanceCreatedAt.Equal(observed.Status.InstanceCreatedAt):
		return current, &ConflictError{
			Field: "status.instanceCreatedAt", Value: current.Status.InstanceCreatedAt.UTC().Format(time.RFC3339Nano),
			Problem: "belongs to a different instance than the one to hold",
		}
	default:
		return c.Hold(ctx, observed.Metadata.Namespace, observed.Metadata.Name, h, Request{ID: requestID})
	}
}
