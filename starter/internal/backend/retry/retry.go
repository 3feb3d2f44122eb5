// Package retry is the retry policy of the commands that call a provider without Temporal: the start of a fleet, its
// deletion and "doctor --create".
//
// As in a workflow, the error's class decides. What may pass is retried until the time limit of the step, however many
// attempts that takes, and the user is told meanwhile.
package retry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/providers"
)

const (
	// Limit is the time limit of a step.
	Limit = 10 * time.Minute
	// BriefLimit is that of a step whose failure the caller is prepared for.
	BriefLimit = 20 * time.Second

	// The delay doubles between these bounds.
	firstDelay = time.Second
	maxDelay   = 10 * time.Second

	progressInterval = 30 * time.Second
)

type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// Final marks an error as one that no retry resolves. Without a class, it would count as Transient.
func Final(err error) error { return finalError{err} }

// MayPass reports whether the same call can succeed later without anyone's help.
func MayPass(err error) bool {
	if _, isFinal := errors.AsType[finalError](err); isFinal {
		return false
	}
	switch providers.ClassOf(err) {
	case providers.ErrTransient:
		return true
	case providers.ErrQuotaExceeded:
		// Only a create needs capacity, and it has tried each location. For other calls, this class is a rate limit.
		return providers.RetryAfter(err) > 0 || !providers.IsCreateFailed(err)
	default:
		return false
	}
}

// Step is the retries of one step.
type Step struct {
	start    time.Time
	limit    time.Duration
	progress func(text string)

	delay   time.Duration
	toldAt  time.Time
	lastErr error
}

// Begin starts the clock of a step. With a limit of zero, nothing is retried.
func Begin(limit time.Duration, progress func(text string)) *Step {
	return &Step{start: time.Now(), limit: limit, progress: progress}
}

// Do repeats call until it succeeds, or Wait gives up.
func (s *Step) Do(ctx context.Context, call func() error) error {
	for {
		err := call()
		if err == nil {
			return nil
		}
		if err := s.Wait(ctx, err); err != nil {
			return err
		}
	}
}

// Wait follows an attempt that has failed with err, and returns nil when the next is due. Otherwise it returns the
// backend's last error, also if ctx is done, because that is what the user needs to know.
func (s *Step) Wait(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return cmp.Or(s.lastErr, err)
	}
	if !MayPass(err) || s.limit == 0 {
		return err
	}
	s.lastErr = err
	s.delay = min(max(2*s.delay, firstDelay), maxDelay)
	delay := max(s.delay, providers.RetryAfter(err))
	left := s.limit - time.Since(s.start)
	if delay >= left {
		return fmt.Errorf("%w\nthe next attempt, in %s, would exceed the limit of %s",
			err, delay.Round(time.Second), explain.Duration(s.limit))
	}
	if time.Since(s.toldAt) >= progressInterval {
		s.toldAt = time.Now()
		s.progress(fmt.Sprintf("%s; retrying for up to %s", plaintext.PrintableLine(err.Error()), left.Round(time.Second)))
	}
	if sleep.For(ctx, delay) != nil {
		return err
	}
	return nil
}
