// Package poll waits for a condition, in suites that return errors. Tests use fleettest.Eventually.
package poll

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

// Until calls check at each interval until it returns nil, or an error from Abort. When timeout has passed or ctx is
// done, the result wraps both the context's error and the last one of check.
func Until(ctx context.Context, timeout, interval time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if aborted, ok := errors.AsType[abortError](err); ok {
			return aborted.error
		}
		if cause := sleep.For(ctx, interval); cause != nil {
			return fmt.Errorf("%w: %w", cause, err)
		}
	}
}

// Abort marks an error that waiting cannot end, so that Until returns it at once. Abort(nil) is nil.
func Abort(err error) error {
	if err == nil {
		return nil
	}
	return abortError{err}
}

type abortError struct{ error }
