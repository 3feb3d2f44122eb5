package providers

import (
	"errors"
	"fmt"
)

// Class determines how a caller handles an error. It implements error so that errors.Is(err,
// ErrNotFound) works.
type Class string

// The error classes. Contract §5.
const (
	ErrNotFound      Class = "NotFound"      // the instance is gone; returned only by Get
	ErrQuotaExceeded Class = "QuotaExceeded" // out of quota or capacity, or rate limited; see WithRetryAfter
	ErrTransient     Class = "Transient"     // a retry may succeed; the default
	ErrPermanent     Class = "Permanent"     // the spec or configuration must change
)

// Error returns the class's name.
func (c Class) Error() string { return string(c) }

// Classes returns all error classes.
func Classes() []Class {
	return []Class{ErrNotFound, ErrQuotaExceeded, ErrTransient, ErrPermanent}
}

// Values of Error.Op.
const (
	OpCreate = "create"
	OpGet    = "get"
	OpDelete = "delete"
	OpList   = "list"

	OpPrepare = "prepare" // see Preparer
)

// Error is the only error type that a provider returns. Users see its text, so it must not
// contain credentials or cloud-init data.
type Error struct {
	Class    Class
	Op       string // one of the Op constants
	Provider string // the configured name, not the type
	ID       string // the instance, if any
	Err      error  // the cause
}

// Wrap returns err as an *Error with the given class. Contract §5.
func Wrap(class Class, op, provider, id string, err error) error {
	return &Error{Class: class, Op: op, Provider: provider, ID: id, Err: err}
}

// Error returns "provider: op id: class: cause".
func (e *Error) Error() string {
	if e.ID == "" {
		return fmt.Sprintf("%s: %s: %s: %v", e.Provider, e.Op, e.Class, e.Err)
	}
	return fmt.Sprintf("%s: %s %s: %s: %v", e.Provider, e.Op, e.ID, e.Class, e.Err)
}

// Unwrap exposes both the class and the cause to errors.Is and errors.As.
func (e *Error) Unwrap() []error { return []error{e.Class, e.Err} }

// ClassOf returns the class of err: ErrTransient if it has none, and "" if it is nil.
func ClassOf(err error) Class {
	if err == nil {
		return ""
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Class
	}
	return ErrTransient
}

// IsCreateFailed reports whether an error from Get means that an accepted create later failed,
// rather than that the read failed.
func IsCreateFailed(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Op == OpCreate
}

// Holder identifies the owner of an instance.
type Holder struct{ UID, Installation string }

// ForeignError is the cause of an ErrPermanent from Create when the name is in use by an
// instance of another UID or installation.
type ForeignError struct{ Found, Wanted Holder }

// Error names both holders.
func (e *ForeignError) Error() string {
	return fmt.Sprintf("the name is held by UID %q of installation %q, but was requested for UID %q of installation %q",
		e.Found.UID, e.Found.Installation, e.Wanted.UID, e.Wanted.Installation)
}

// LeftBehindError is the cause of an ErrPermanent from Delete when the instance's location is no
// longer configured. The workflow completes and reports the instance, and orphan GC deletes it
// if the location is configured again.
type LeftBehindError struct{ Place string }

// Error names the location and the remedy.
func (e *LeftBehindError) Error() string {
	return fmt.Sprintf("%s is not configured any more: its instances are left behind, and are collected once it is "+
		"configured again", e.Place)
}
