package invoke

import (
	"context"
	"time"

	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/activities/providererr"
)

// retryWindow is how long Temporal retries a transient error. After that the workflow sets a
// condition and applies its own backoff.
const retryWindow = 90 * time.Second

// typeUnchanged is the error type of RetryAfter. It is not a provider error class, so it is
// retried.
const typeUnchanged = "Unchanged"

// LimitRetries makes err non-retryable once retryWindow has passed, whatever the attempt
// timeout.
func LimitRetries(ctx context.Context, err error) error {
	if err == nil || time.Since(activity.GetInfo(ctx).ScheduledTime) < retryWindow {
		return err
	}
	f := providererr.Decode(err)
	return temporal.NewApplicationErrorWithOptions(f.Text, string(f.Class), temporal.ApplicationErrorOptions{
		NonRetryable: true, Details: []any{f.Reason},
	})
}

// Elapsed returns the server time from the scheduling of the activity to the start of this
// attempt.
func Elapsed(ctx context.Context) time.Duration {
	info := activity.GetInfo(ctx)
	return info.StartedTime.Sub(info.ScheduledTime)
}

// RetryAfter returns a benign error that makes Temporal retry the activity after delay.
// Unlike a workflow timer, a retry writes no history.
func RetryAfter(delay time.Duration) error {
	return temporal.NewApplicationErrorWithOptions("unchanged", typeUnchanged, temporal.ApplicationErrorOptions{
		NextRetryDelay: delay, Category: temporal.ApplicationErrorCategoryBenign,
	})
}
