// Package remote serves a provider over a Unix socket, so that a fake backend outlives the
// worker processes that call it. Errors keep their class, operation and message, and
// cancellation reaches the backend.
package remote

import (
	"errors"

	"github.com/egressfleet/egressfleet/providers"
)

// request is an encoded provider call. Op is one of the providers.Op constants.
type request struct {
	Op      string                   `json:"op"`
	ID      string                   `json:"id,omitempty"`
	Request *providers.CreateRequest `json:"request,omitempty"`
}

// response is the result of a request. Fault is set on failure.
type response struct {
	ID        string               `json:"id,omitempty"`
	Instance  *providers.Instance  `json:"instance,omitempty"`
	Inventory *providers.Inventory `json:"inventory,omitempty"`
	Fault     *wireError           `json:"fault,omitempty"`
}

// wireError is an encoded error. Class is empty unless it was a *providers.Error.
type wireError struct {
	Class    providers.Class         `json:"class,omitempty"`
	Op       string                  `json:"op,omitempty"`
	Provider string                  `json:"provider,omitempty"`
	ID       string                  `json:"id,omitempty"`
	Text     string                  `json:"text"`
	Foreign  *providers.ForeignError `json:"foreign,omitempty"`
}

func encodeError(err error) *wireError {
	if err == nil {
		return nil
	}
	e, ok := errors.AsType[*providers.Error](err)
	if !ok {
		return &wireError{Text: err.Error()}
	}
	f := &wireError{Class: e.Class, Op: e.Op, Provider: e.Provider, ID: e.ID, Text: e.Err.Error()}
	f.Foreign, _ = errors.AsType[*providers.ForeignError](e.Err)
	return f
}

func (f *wireError) error() error {
	switch {
	case f == nil:
		return nil
	case f.Class == "":
		return errors.New(f.Text)
	case f.Foreign != nil:
		return providers.Wrap(f.Class, f.Op, f.Provider, f.ID, f.Foreign)
	default:
		return providers.Wrap(f.Class, f.Op, f.Provider, f.ID, errors.New(f.Text))
	}
}
