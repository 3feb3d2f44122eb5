package temporalconn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
)

// StepTimeout bounds the Temporal calls of a startup step.
const StepTimeout = 30 * time.Second

// Prepare runs a startup step once the Temporal namespace exists. An installer may
// create it after the worker has started. The step's calls pass the startup gate.
func (c *Conn) Prepare(ctx context.Context, step func(context.Context) error) error {
	return c.Retry(asStartupCall(ctx), func(ctx context.Context) error {
		if err := c.describeNamespace(ctx); isNamespaceNotFound(err) {
			return err
		}
		return step(ctx)
	})
}

// Retry repeats a startup step while the namespace is missing or Temporal is unavailable, for as long as Options allow.
func (c *Conn) Retry(ctx context.Context, step func(context.Context) error) error {
	for {
		err := awaitNamespace(ctx, c.Namespace(), c.opts.DialTimeout, c.opts.Log, step)
		if !IsTemporary(err) || !c.opts.OutlastOutage || ctx.Err() != nil {
			return err
		}
	}
}

// describeNamespace gets a typed error for a missing namespace, which some other calls report
// only as text. The client may lack permission for it, so the caller ignores other errors.
func (c *Conn) describeNamespace(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, StepTimeout)
	defer cancel()
	_, err := c.Client.WorkflowService().DescribeNamespace(ctx, &workflowservice.DescribeNamespaceRequest{
		Namespace: c.Namespace(),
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
		if !unknown && !IsTemporary(err) {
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
				"create it with `temporal operator namespace create --namespace %s`: %w",
				namespace, timeout, shellquote.Word(namespace), err)
		case <-time.After(dialRetryInterval):
		}
	}
}

func isNamespaceNotFound(err error) bool {
	_, unknown := errors.AsType[*serviceerror.NamespaceNotFound](err)
	return unknown
}

// IsTemporary matches the errors of a server that is starting, is overloaded, or has just gone or lost a node.
func IsTemporary(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) ||
		temporalerr.HasType[*serviceerror.DeadlineExceeded](err) ||
		temporalerr.HasType[*serviceerror.Unavailable](err) ||
		temporalerr.HasType[*serviceerror.ResourceExhausted](err) ||
		temporalerr.HasType[*serviceerror.FailedPrecondition](err) // "no poller seen", from the scheduler
}
