// Package fleeterr defines the fleet client's errors.
// Package fleet re-exports them for its callers.
package fleeterr

import (
	"errors"
	"fmt"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Sentinel errors, for errors.Is. Invalid input is reported as a *v1.FieldError.
var (
	// ErrNotFound means that the proxy does not exist or has been deleted.
	ErrNotFound = errors.New("no such proxy")
	// ErrNoPool is an ErrNotFound about a Pool.
	ErrNoPool error = noPoolError{}
	// ErrConflict means that the proxy's state does not allow the request.
	ErrConflict = errors.New("conflict")
	// ErrUnavailable means that Temporal or all workers are unreachable. It is retryable.
	ErrUnavailable = errors.New("the fleet is unavailable")
	// ErrNoSchedule means that the schedule does not exist.
	ErrNoSchedule = errors.New("no such schedule; start a worker to create it")
	// ErrNoRun means that Temporal retains no successful run of the schedule.
	ErrNoRun = errors.New("no successful run found")
	// ErrNoWorker is an ErrUnavailable in which Temporal responded but no worker did. The
	// request may already be stored.
	ErrNoWorker = fmt.Errorf("%w: no worker responded", ErrUnavailable)
)

type noPoolError struct{}

func (noPoolError) Error() string        { return "no such pool" }
func (noPoolError) Is(target error) bool { return target == ErrNotFound }

// FieldGeneration is the Field of a ConflictError about the generation.
const FieldGeneration = "metadata.generation"

// ConflictError is an ErrConflict about one field.
type ConflictError struct {
	Field, Value, Problem string
}

func (e *ConflictError) Error() string { return e.Field + ": \"" + e.Value + "\" " + e.Problem }

// Is makes errors.Is(err, ErrConflict) true.
func (e *ConflictError) Is(target error) bool { return target == ErrConflict }

// IsPrecondition reports whether the conflict is a generation mismatch.
func (e *ConflictError) IsPrecondition() bool { return e.Field == FieldGeneration }

// LeftError reports that a proxy was deleted with cleanup skipped, so its instance may still
// exist.
type LeftError struct {
	Proxy  v1.Proxy // final state; zero if unreadable
	Left   string   // for example "instance x on provider y"
	Reason string   // why cleanup was skipped
}

func (e *LeftError) Error() string {
	return e.Left + " is left behind, not verified (" + e.Reason + ")"
}

// FirstRunError is a harmless ErrNoRun: the schedule's first run is not due yet or has just
// started.
type FirstRunError struct {
	Schedule string
	At       time.Time
}

func (e *FirstRunError) Error() string {
	return fmt.Sprintf("schedule %s: the first run is scheduled for %s", e.Schedule, e.At.UTC().Format(time.RFC3339))
}

// Is makes errors.Is(err, ErrNoRun) true.
func (e *FirstRunError) Is(target error) bool { return target == ErrNoRun }
