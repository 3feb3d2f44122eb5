package instance

import (
	"context"
	"hash/fnv"
	"time"

	"go.temporal.io/sdk/activity"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/payload"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
)

const (
	// Backoff for transient errors within one attempt.
	initialBackoff = time.Second
	maxBackoff     = 15 * time.Second
)

// Snapshot is the last observed state of an instance. An error sets Failure and leaves the other
// fields alone. It is part of workflow state: add fields, but never rename or retype them.
type Snapshot struct {
	State        providers.State `json:"state,omitempty"`
	IP           string          `json:"ip,omitempty"`
	EgressIP     string          `json:"egressIP,omitempty"`
	Deleting     bool            `json:"deleting,omitempty"`
	CreateFailed bool            `json:"createFailed,omitempty"`
	Reason       string          `json:"reason,omitempty"` // why it is not running
	Failure      providers.Class `json:"failure,omitempty"`
}

// SnapshotOf returns the fields of inst that a watch compares.
func SnapshotOf(inst *providers.Instance) Snapshot {
	k := Snapshot{State: inst.State, IP: inst.IP, EgressIP: inst.EgressIP, Deleting: inst.Deleting}
	if inst.State != providers.StateRunning {
		k.Reason = plaintext.Truncate(inst.Reason, payload.MaxError)
	}
	return k
}

// WatchInput is the input of AwaitChange. The interval starts at Poll and doubles up to MaxPoll.
// After Lease, the watch returns even if nothing has changed.
type WatchInput struct {
	Ref     Ref           `json:"ref"`
	Known   Snapshot      `json:"known"`
	Poll    time.Duration `json:"poll"`
	MaxPoll time.Duration `json:"maxPoll"`
	Lease   time.Duration `json:"lease"`
	// TolerateErrorsFor is how long transient errors are retried before they are reported.
	TolerateErrorsFor time.Duration `json:"outlast"`
	// Fresh means that Known was just observed, so the first poll waits one interval. This
	// prevents a busy loop on an instance that changes at every poll.
	Fresh bool `json:"fresh,omitempty"`
	// Within, if set, is a second limit like Lease, but without jitter.
	Within time.Duration `json:"within,omitempty"`
}

// AwaitChange polls an instance until its state or error class differs from in.Known. It polls
// by activity retry, which writes no history. It also returns when the lease expires, so that an
// idle workflow picks up new code.
func (a *Activities) AwaitChange(ctx context.Context, in WatchInput) (Observation, error) {
	const unchanged = "the instance is unchanged"
	in = in.fitTo(activity.GetInfo(ctx).ScheduleToCloseTimeout)
	if in.Fresh && activity.GetInfo(ctx).Attempt == 1 {
		return Observation{}, invoke.RetryAfter(in.capDelay(ctx, in.Poll), unchanged)
	}
	out, err := a.pollWithRetry(ctx, in)
	if !in.Known.matches(out, err) || leaseExpired(ctx, in.Lease) || in.due(ctx) {
		return out, err
	}
	delay := in.capDelay(ctx, in.intervalAfter(activity.GetInfo(ctx).Attempt))
	if err != nil {
		return Observation{}, invoke.RetryAfter(delay, "the provider's error is unchanged")
	}
	return Observation{}, invoke.RetryAfter(delay, unchanged)
}

// fitTo makes a watch return before its timeout, if Temporal has shortened that to the workflow's own.
//
// Temporal fails an activity at once if its next retry would come too late. The workflow would then start another, and
// so call the provider without a pause.
func (in WatchInput) fitTo(timeout time.Duration) WatchInput {
	isShortened := timeout > 0 && timeout < 2*(in.Lease+in.MaxPoll)
	latest := timeout - timeout/10 // which leaves time for the last poll
	if isShortened && (in.Within <= 0 || in.Within > latest) {
		in.Within = latest
	}
	return in
}

// due reports whether Within has passed. It uses server time, because a worker with a fast clock
// would return early and be rescheduled in a loop.
func (in WatchInput) due(ctx context.Context) bool {
	return in.Within > 0 && invoke.Elapsed(ctx) >= in.Within
}

// capDelay shortens a delay that would overshoot Within.
func (in WatchInput) capDelay(ctx context.Context, delay time.Duration) time.Duration {
	if in.Within <= 0 {
		return delay
	}
	return min(delay, max(in.Within-invoke.Elapsed(ctx), time.Second))
}

// pollWithRetry retries a new transient error for up to in.TolerateErrorsFor.
func (a *Activities) pollWithRetry(ctx context.Context, in WatchInput) (Observation, error) {
	ctx, stop := invoke.Heartbeat(ctx)
	defer stop()
	deadline := time.Now().Add(in.TolerateErrorsFor)
	for delay := initialBackoff; ; delay = min(2*delay, maxBackoff) {
		out, err := a.pollOnce(ctx, in.Ref)
		newOutage := err != nil && providererr.ClassOf(err) == providers.ErrTransient &&
			in.Known.Failure != providers.ErrTransient
		if !newOutage {
			return out, err
		}
		if delay = max(delay, providererr.Decode(err).RetryAfter); time.Now().Add(delay).After(deadline) {
			return out, err
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return out, err
		case <-activity.GetWorkerStopChannel(ctx):
			return out, err
		}
	}
}

// pollTimeout limits one poll. An attempt may make several.
const pollTimeout = 25 * time.Second

func (a *Activities) pollOnce(ctx context.Context, ref Ref) (Observation, error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	return a.GetInstance(ctx, ref)
}

func (k Snapshot) matches(out Observation, err error) bool {
	switch {
	case err != nil:
		return providererr.ClassOf(err) == k.Failure
	case out.CreateFailed != nil:
		return k.CreateFailed
	case out.Instance == nil:
		return false
	default:
		return SnapshotOf(out.Instance) == k
	}
}

// intervalAfter returns the delay after an attempt, counted from 1.
func (in WatchInput) intervalAfter(attempt int32) time.Duration {
	poll := in.Poll
	for ; attempt > 1 && poll < in.MaxPoll; attempt-- {
		poll = min(2*poll, in.MaxPoll)
	}
	return poll
}

// leaseExpired measures from the scheduling of the activity. Up to 10% of jitter spreads out the
// watches of proxies that were started together.
func leaseExpired(ctx context.Context, lease time.Duration) bool {
	info := activity.GetInfo(ctx)
	h := fnv.New32a()
	_, _ = h.Write([]byte(info.WorkflowExecution.RunID + info.ActivityID))
	jitter := lease / 10 * time.Duration(h.Sum32()%100) / 100
	return time.Since(info.ScheduledTime) >= lease+jitter
}
