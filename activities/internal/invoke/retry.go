package invoke

import (
	"cmp"
	"context"
	"time"

	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/activities/providererr"
)

// typeUnchanged is the error type of RetryAfter. It is not a provider error class, so it is
// retried.
const typeUnchanged = "Unchanged"

// maxThrottleBackoff limits how far LimitRetries lengthens a retry-after.
const maxThrottleBackoff = 15 * time.Second

// LimitRetries makes err non-retryable once providererr.RetryWindow has passed, whatever the
// attempt timeout. Until then it backs off a throttled call, because the backend gives every
// waiting call the same retry-after.
func LimitRetries(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	return limitRetries(err, time.Since(cmp.Or(lastQueued(ctx), activity.GetInfo(ctx).ScheduledTime)))
}

// retryQueued retries a call that is waiting for its turn, and restarts its retry window. A large
// Pool on a rate-limited API queues for minutes. If that used up the window, the Pool would take its
// waiting members for failed, as it would any that then met a single transient error. The
// activity's total timeout still applies.
func retryQueued(ctx context.Context, err error) error {
	recordHeartbeat(ctx, "queued", time.Now())
	return limitRetries(err, min(time.Since(activity.GetInfo(ctx).ScheduledTime), maxThrottleBackoff))
}

func limitRetries(err error, elapsed time.Duration) error {
	switch f := providererr.Decode(err); {
	case elapsed >= providererr.RetryWindow:
		return f.Err(false)
	case f.RetryAfter > 0:
		f.RetryAfter = max(f.RetryAfter, min(elapsed, maxThrottleBackoff))
		return f.Err(true)
	}
	return err
}

// Elapsed returns the server time from the scheduling of the activity to the start of this
// attempt.
func Elapsed(ctx context.Context) time.Duration {
	info := activity.GetInfo(ctx)
	return info.StartedTime.Sub(info.ScheduledTime)
}

// RetryAfter returns a benign error that makes Temporal retry the activity after delay.
// Unlike a workflow timer, a retry writes no history.
//
// Temporal's Web UI shows the error as the activity's last failure, even for a healthy proxy. So the
// message gives the reason, which is a clause such as "the instance is unchanged", and explains the retries.
func RetryAfter(delay time.Duration, reason string) error {
	message := "Still polling: " + reason + ". Each poll is a retry of this activity, so a rising attempt count is normal."
	return temporal.NewApplicationErrorWithOptions(message, typeUnchanged, temporal.ApplicationErrorOptions{
		NextRetryDelay: delay, Category: temporal.ApplicationErrorCategoryBenign,
	})
}
