package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleet/fleeterr"
)

// inNamespace makes a startup step wait for the Temporal namespace, which an installer may
// create after the worker has started. The step's calls pass the startup gate.
func (p *process) inNamespace(step func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx = asStartupCall(ctx)
		return p.retryStep(ctx, func(ctx context.Context) error {
			if err := p.describeNamespace(ctx); isNamespaceNotFound(err) {
				return err
			}
			return step(ctx)
		})
	}
}

// retryStep is awaitNamespace, except that a gateway outlasts any outage of Temporal. Exiting would cut its tunnels.
func (p *process) retryStep(ctx context.Context, step func(context.Context) error) error {
	for {
		err := awaitNamespace(ctx, p.cfg.Temporal.Namespace, p.dialTimeout(), p.log, step)
		if !isTemporary(err) || !p.cfg.HasRole(config.RoleGateway) || ctx.Err() != nil {
			return err
		}
	}
}

// describeNamespace gets a typed error for a missing namespace, which some other calls report
// only as text. The client may lack permission for it, so the caller ignores other errors.
func (p *process) describeNamespace(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	_, err := p.temporal.WorkflowService().DescribeNamespace(ctx, &workflowservice.DescribeNamespaceRequest{
		Namespace: p.cfg.Temporal.Namespace,
	})
	return err
}

// awaitNamespace retries step until timeout while the namespace is missing or Temporal is
// unavailable. Other errors are returned immediately.
func awaitNamespace(
	ctx context.Context, namespace string, timeout time.Duration, log *slog.Logger, step func(context.Context) error,
) error {
	waitCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for logged := false; ; logged = true {
		err := step(ctx)
		unknown := isNamespaceNotFound(err)
		if !unknown && !isTemporary(err) {
			return err
		}
		if !unknown {
			log.Warn("temporal is unavailable, or its request timed out", slog.String("error", err.Error()))
		} else if !logged {
			log.Warn("temporal namespace does not exist yet", slog.String("namespace", namespace),
				slog.Duration("waitingFor", timeout))
		}
		select {
		case <-waitCtx.Done():
			if !unknown {
				return err
			}
			return fmt.Errorf("temporal.namespace: %q does not exist after waiting %s; "+
				"create it with `temporal operator namespace create --namespace %s`: %w", namespace, timeout, namespace, err)
		case <-time.After(dialRetryInterval):
		}
	}
}

func isNamespaceNotFound(err error) bool {
	_, unknown := errors.AsType[*serviceerror.NamespaceNotFound](err)
	return unknown
}

// isTemporary matches the errors of a server that is starting, is overloaded, or has just gone or lost a node.
func isTemporary(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) ||
		fleeterr.HasType[*serviceerror.DeadlineExceeded](err) ||
		fleeterr.HasType[*serviceerror.Unavailable](err) ||
		fleeterr.HasType[*serviceerror.ResourceExhausted](err) ||
		fleeterr.HasType[*serviceerror.FailedPrecondition](err) // "no poller seen", from the scheduler
}
