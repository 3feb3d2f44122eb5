// Package providererr carries provider errors from activities to workflows and clients.
// Temporal serialises errors, so their Go types do not survive.
package providererr

import (
	"errors"
	"slices"
	"time"

	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/activities/payload"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
)

// Fault is the serialisable form of a provider error.
type Fault struct {
	Class providers.Class `json:"class"`
	// Reason is a condition reason that refines Class, such as ProviderNotConfigured. It may be
	// empty.
	Reason string `json:"reason,omitempty"`
	Text   string `json:"text"` // the backend's message
	// RetryAfter is the least delay before the next attempt, if the backend is throttling.
	RetryAfter time.Duration `json:"retryAfter,omitempty"`
}

// RetryWindow is how long Temporal retries a transient error. After that the workflow sets a
// condition and applies its own backoff.
const RetryWindow = 90 * time.Second

// ErrNotConfigured means that the worker has no provider with the requested name.
var ErrNotConfigured = errors.New("no provider of that name is configured")

// ErrNotListed means that "egressfleet run" keeps a provider out of use, because it may have another fleet's instances.
var ErrNotListed = errors.New("this provider could not be listed when the run started, " +
	"and is not used until a listing shows that no other fleet has instances there")

// ToFault converts an error returned by a provider. A rate limit that ends within RetryWindow
// becomes transient, so that it is retried in seconds and does not make a Pool fail over.
func ToFault(err error) Fault {
	f := Fault{Class: providers.ClassOf(err), Text: plaintext.Truncate(err.Error(), payload.MaxError)}
	if delay := providers.RetryAfter(err); delay > 0 && delay <= RetryWindow && f.Class == providers.ErrQuotaExceeded {
		f.Class = providers.ErrTransient
		f.Reason = v1.ReasonQuotaExceeded
		f.RetryAfter = delay
	}
	if errors.Is(err, ErrNotConfigured) {
		f.Reason = v1.ReasonProviderNotConfigured
	}
	if errors.Is(err, ErrNotListed) {
		f.Reason = v1.ReasonProviderNotListed
		f.Text = ErrNotListed.Error() // without the class, which would suggest a quota
	}
	if _, foreign := errors.AsType[*providers.ForeignError](err); foreign {
		f.Reason = v1.ReasonForeignInstance
	}
	if missing, ok := errors.AsType[*providers.NotPreparedError](err); ok {
		f.Reason = v1.ReasonNotPrepared
		f.Text = plaintext.Truncate(missing.What, payload.MaxError)
	}
	if _, reached := errors.AsType[*ceiling.ReachedError](err); reached {
		f.Reason = v1.ReasonMaxInstancesReached
	}
	if _, left := errors.AsType[*providers.LeftBehindError](err); left {
		f.Reason = v1.ReasonLeftBehind
	}
	return f
}

// Encode converts a provider error to an ApplicationError whose type is the error class.
// Temporal retries only transient errors, except those that need a Prepare. Quota and
// not-prepared errors are expected, so they are marked benign.
func Encode(err error) error {
	if err == nil {
		return nil
	}
	f := ToFault(err)
	return f.Err(f.Class == providers.ErrTransient && f.Reason != v1.ReasonNotPrepared)
}

// Err returns f as an ApplicationError.
func (f Fault) Err(retryable bool) error {
	opts := temporal.ApplicationErrorOptions{
		NonRetryable: !retryable, Details: []any{f.Reason}, NextRetryDelay: f.RetryAfter,
	}
	if f.Class == providers.ErrQuotaExceeded || f.RetryAfter > 0 || f.Reason == v1.ReasonNotPrepared {
		opts.Category = temporal.ApplicationErrorCategoryBenign
	}
	return temporal.NewApplicationErrorWithOptions(f.Text, string(f.Class), opts)
}

// Decode reverses Encode. An error without a class, such as a timeout, a panic or a lost worker,
// is transient.
func Decode(err error) Fault {
	app, _ := errors.AsType[*temporal.ApplicationError](err)
	if !HasClass(err) {
		return Fault{Class: providers.ErrTransient, Text: plaintext.Truncate(rootText(err), payload.MaxError)}
	}
	f := Fault{Class: providers.Class(app.Type()), Text: app.Message(), RetryAfter: app.NextRetryDelay()}
	if app.HasDetails() {
		_ = app.Details(&f.Reason) // another version may use other details; the class is enough
	}
	return f
}

// HasClass reports whether an activity error came from a provider. Timeouts and lost workers do
// not, and imply nothing about the backend.
func HasClass(err error) bool {
	app, ok := errors.AsType[*temporal.ApplicationError](err)
	return ok && slices.Contains(providers.Classes(), providers.Class(app.Type()))
}

// ClassOf returns the class of an activity error.
func ClassOf(err error) providers.Class { return Decode(err).Class }

// rootText returns the message without Temporal's ActivityError boilerplate.
func rootText(err error) string {
	if act, ok := errors.AsType[*temporal.ActivityError](err); ok && act.Unwrap() != nil {
		return act.ActivityType().GetName() + ": " + act.Unwrap().Error()
	}
	return err.Error()
}
