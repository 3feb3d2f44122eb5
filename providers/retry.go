package providers

import (
	"errors"
	"time"
)

type retryAfterError struct {
	delay time.Duration
	err   error
}

func (e *retryAfterError) Error() string { return e.err.Error() }
func (e *retryAfterError) Unwrap() error { return e.err }

// WithRetryAfter records in the non-nil err that the backend should accept the call after delay.
// Use it for the cause of an ErrQuotaExceeded that is a rate limit, which the workflow would
// otherwise retry only after five minutes. Contract §5.
func WithRetryAfter(err error, delay time.Duration) error {
	return &retryAfterError{delay, err}
}

// RetryAfter returns the delay that WithRetryAfter recorded in err, or zero.
func RetryAfter(err error) time.Duration {
	if e, ok := errors.AsType[*retryAfterError](err); ok {
		return max(e.delay, 0)
	}
	return 0
}
