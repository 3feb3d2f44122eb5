// Package wait waits for a fleet on this machine, and gives errors that say what it was waiting for.
package wait

import (
	"context"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

const (
	// Interval is the delay between two attempts.
	Interval = 250 * time.Millisecond
	// minDelay is the shortest result of Delay.
	minDelay = 10 * time.Millisecond
	// CallTimeout bounds one attempt.
	CallTimeout = 5 * time.Second
)

// Delay replaces Interval where an attempt is cheap, and the wait is usually short. It is a tenth of the time since
// began, so it adds little to a short wait, and reaches Interval in a long one.
func Delay(began time.Time) time.Duration {
	return min(max(time.Since(began)/10, minDelay), Interval)
}

// Poll calls try until it returns nil or ctx is done.
func Poll(ctx context.Context, try func(context.Context) error) error {
	for {
		timeoutCtx, cancel := context.WithTimeout(ctx, CallTimeout)
		err := try(timeoutCtx)
		cancel()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w; last error: %w", context.Cause(ctx), err)
		case <-time.After(Interval):
		}
	}
}

// While waits until isBusy is false, and reports whether that happened before the timeout or the end of ctx.
func While(ctx context.Context, timeout time.Duration, isBusy func() bool) (isFree bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for isBusy() {
		if err := sleep.For(ctx, Interval); err != nil {
			return false
		}
	}
	return true
}

// WithTimeout is context.WithTimeout with a cause that names the timeout.
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, timeout, fmt.Errorf("took longer than %s", timeout))
}

// Step is one stage of a start.
type Step struct {
	Name    string
	Timeout time.Duration // allows for a slow machine
	Do      func(context.Context) error
}

// Run prints the step's name, and carries it out.
func (s Step) Run(ctx context.Context, logf func(format string, args ...any)) error {
	logf("%s …", s.Name)
	ctx, cancel := WithTimeout(ctx, s.Timeout)
	defer cancel()
	if err := s.Do(ctx); err != nil {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	return nil
}
