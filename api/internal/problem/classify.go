package problem

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// From maps an error to a problem. An unrecognised error becomes a 500 that omits its text.
func From(c *echo.Context, err error) *Error {
	known, _ := errors.AsType[*Error](err)
	return cmp.Or(known, fromInput(err), fromRouter(c, err), fromFleet(c, err),
		Internal.New("internal error; see the server's log"))
}

func fromInput(err error) *Error {
	if e, ok := errors.AsType[*v1.FieldError](err); ok {
		return InvalidField.ForField(e.Field, e.Value, e.Problem)
	}
	return nil
}

// fromRouter handles the errors of echo and the generated code.
func fromRouter(c *echo.Context, err error) *Error {
	switch echo.StatusCode(err) {
	case http.StatusNotFound:
		return NoSuchRoute.New("no route matches this path")
	case http.StatusMethodNotAllowed:
		allowed := c.Response().Header().Get(echo.HeaderAllow)
		return MethodNotAllowed.ForField("method", c.Request().Method, "is not one of "+allowed)
	case http.StatusBadRequest:
		return MalformedRequest.New("a parameter is malformed")
	default:
		return nil
	}
}

func fromFleet(c *echo.Context, err error) *Error {
	switch conflict, ok := errors.AsType[*fleet.ConflictError](err); {
	case ok && conflict.IsPrecondition():
		return PreconditionFailed.ForField(conflict.Field, conflict.Value, conflict.Problem)
	case ok:
		return Conflict.ForField(conflict.Field, conflict.Value, conflict.Problem)
	case errors.Is(err, fleet.ErrConflict):
		return Conflict.New("the " + subject(c) + "'s current state does not allow this request")
	case errors.Is(err, fleet.ErrNoPool):
		return notFound(c, NoSuchPool)
	case errors.Is(err, fleet.ErrNotFound):
		return notFound(c, NotFound)
	case errors.Is(err, fleet.ErrNoWorker):
		return Unavailable.New("no worker responded; " + retryAdvice(c))
	case errors.Is(err, fleet.ErrUnavailable):
		return Unavailable.New("Temporal cannot be reached; " + retryAdvice(c))
	case errors.Is(err, context.DeadlineExceeded), c.Request().Context().Err() != nil:
		return Unavailable.New("Temporal did not respond in time; " + retryAdvice(c))
	default:
		return nil
	}
}

func notFound(c *echo.Context, kind Kind) *Error {
	return kind.ForField("metadata.name", c.Param("name"),
		fmt.Sprintf("does not exist in namespace %q", c.Param("namespace")))
}

// subject returns what a request's route is about.
func subject(c *echo.Context) string {
	if strings.Contains(c.Path(), "/pools/") {
		return "pool"
	}
	return "proxy"
}

// retryAdvice explains how to retry. A write that timed out may still have reached Temporal.
func retryAdvice(c *echo.Context) string {
	switch r := c.Request(); {
	case r.Method == http.MethodGet:
		return "try again"
	case r.Method != http.MethodPost:
		return "the request may have been accepted, and is safe to retry"
	case r.Header.Get("Idempotency-Key") != "":
		return "the request may have been accepted, and is safe to retry with the same Idempotency-Key"
	default:
		return "the request may have been accepted, so read the " + subject(c) + " before retrying"
	}
}
