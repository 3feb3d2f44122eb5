package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"
)

// inNamespace makes a startup step wait for the Temporal namespace, which an installer may
// create after the worker has started. The step's calls pass the startup gate.
func (p *process) inNamespace(step func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx = asStartupCall(ctx)
		return awaitNamespace(ctx, p.cfg.Temporal.Namespace, p.dialTimeout(), p.log, func(ctx context.Context) error {
			if err := p.describeNamespace(ctx); isNamespaceNotFound(err) {
				return err
			}
			return step(ctx)
		})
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

// awaitNamespace retries step until timeout while the namespace is missing or Temporal times
// out. Other errors are returned immediately.
func awaitNamespace(
	ctx context.Context, namespace string, timeout time.Duration, log *slog.Logger, step func(context.Context) error,
) error {
	waitCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for logged := false; ; logged = true {
		err := step(ctx)
		unknown := isNamespaceNotFound(err)
		if !unknown && !isTimeout(err) {
			return err
		}
		if !unknown {
			log.Warn("temporal request timed out", slog.String("error", err.Error()))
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

// isTimeout matches the timeouts of a server that is overloaded or has just lost a node.
func isTimeout(err error) bool {
	_, ok := errors.AsType[*serviceerror.DeadlineExceeded](err)
	return ok || errors.Is(err, context.DeadlineExceeded)
}
