// Package temporalerr translates Temporal's errors into those of package fleeterr.
package temporalerr

import (
	"context"
	"errors"
	"fmt"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Translate maps a Temporal error to the errors of this package.
func Translate(err error) error {
	if err == nil {
		return nil
	}
	if app, ok := errors.AsType[*temporal.ApplicationError](err); ok {
		return fromRejection(app)
	}
	if HasType[*serviceerror.NotFound](err) {
		return fmt.Errorf("%w: %w", fleeterr.ErrNotFound, err)
	}
	switch {
	case HasType[*client.WorkflowUpdateServiceTimeoutOrCanceledError](err), HasType[*serviceerror.QueryFailed](err),
		HasType[*serviceerror.WorkflowNotReady](err):
		return fmt.Errorf("%w: %w", fleeterr.ErrNoWorker, err)
	case HasType[*serviceerror.Unavailable](err), HasType[*serviceerror.DeadlineExceeded](err),
		HasType[*serviceerror.ResourceExhausted](err), HasType[*serviceerror.FailedPrecondition](err),
		HasType[*serviceerror.NamespaceNotFound](err), HasType[*serviceerror.PermissionDenied](err),
		errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return fmt.Errorf("%w: %w", fleeterr.ErrUnavailable, err)
	default:
		return err
	}
}

// HasType reports whether err's tree contains an error of type E.
func HasType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// fromRejection decodes the error with which a proxy workflow rejected an update.
func fromRejection(app *temporal.ApplicationError) error {
	var r proxy.Rejection
	if !app.HasDetails() || app.Details(&r) != nil {
		return app
	}
	switch app.Type() {
	case proxy.ErrInvalid:
		return &v1.FieldError{Field: r.Field, Value: r.Value, Problem: r.Problem}
	case proxy.ErrConflict:
		return &fleeterr.ConflictError{Field: r.Field, Value: r.Value, Problem: r.Problem}
	default:
		return app
	}
}
