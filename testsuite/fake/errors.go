package fake

import (
	"context"
	"errors"
	"net/http"

	"github.com/egressfleet/egressfleet/providers"
)

// Backend error codes.
const (
	codeNotFound    = "E_NO_INSTANCE"
	codeExists      = "E_EXISTS"
	codeFull        = "E_NO_CAPACITY"
	codeLocked      = "E_LOCKED"
	codeDeleting    = "E_DYING"
	codeUnreachable = "E_UNREACHABLE"
	codeDenied      = "E_DENIED"
	codeNoRoute     = "E_NO_ROUTE"
)

const resource = "instance"

func errNotFound(name string) error {
	return &BackendError{http.StatusNotFound, codeNotFound, resource, "no such instance " + name}
}

func errExists(name string) error {
	return &BackendError{http.StatusConflict, codeExists, resource, "the name or the key of " + name + " is taken"}
}

func errFull() error {
	return &BackendError{http.StatusTooManyRequests, codeFull, resource, "no capacity: INSTANCES 8 of 8"}
}

func errLocked(name string) error {
	return &BackendError{http.StatusLocked, codeLocked, resource, name + " is locked by a task"}
}

func errDeleting(name string) error {
	return &BackendError{http.StatusConflict, codeDeleting, resource, name + " is still being deleted"}
}

func errUnreachable(loc string) error {
	return &BackendError{http.StatusBadGateway, codeUnreachable, "location", loc + " does not answer"}
}

func errDenied() error {
	return &BackendError{http.StatusUnauthorized, codeDenied, "credential", "it is not accepted"}
}

// errNoRoute has a status and text that are easily mistaken for errNotFound.
func errNoRoute(status int) error {
	return &BackendError{status, codeNoRoute, "route", "not found, no such instance of a route"}
}

// classify wraps err in a *providers.Error, preserving any class it already has.
func (p *Provider) classify(tgt target, err error) error {
	e, ok := errors.AsType[*providers.Error](err)
	switch {
	case !ok:
		return p.wrap(p.classOf(err), tgt.op, tgt.id, err)
	case e.Op == "":
		return p.wrap(e.Class, tgt.op, tgt.id, e.Err)
	default:
		return e
	}
}

// classOf maps a backend error to its class.
func (p *Provider) classOf(err error) providers.Class {
	if errors.Is(err, errUnreadable) || errors.Is(err, errUnset) {
		return providers.ErrPermanent
	}
	backendErr, ok := errors.AsType[*BackendError](err)
	switch {
	case !ok || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded):
		return providers.ErrTransient
	case p.isNotFound(backendErr):
		return providers.ErrNotFound
	case backendErr.Code == codeFull && p.profile.Quota == providers.QuotaDetected:
		return providers.ErrQuotaExceeded
	case backendErr.Code == codeDenied:
		return providers.ErrPermanent
	default:
		return providers.ErrTransient
	}
}

// isNotFound reports whether the instance itself is missing. A 404 alone is not enough, because
// it may refer to another resource.
func (p *Provider) isNotFound(backendErr *BackendError) bool {
	if p.profile.NotFound == providers.NotFoundStatus404 {
		return backendErr.Status == http.StatusNotFound && backendErr.Resource == resource
	}
	return backendErr.Code == codeNotFound
}

func (p *Provider) wrap(class providers.Class, op, id string, err error) error {
	return providers.Wrap(class, op, p.name, id, err)
}

func hasCode(err error, code string) bool {
	backendErr, ok := errors.AsType[*BackendError](err)
	return ok && backendErr.Code == code
}
