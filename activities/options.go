package activities

import (
	"time"

	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/providers"
)

// Activity priorities. Under a backlog, deletes run first and watches last.
const (
	PriorityDelete = 1
	PriorityCreate = 2
	PriorityRead   = 3
	priorityWatch  = 4
)

const initialRetryInterval = time.Second

// maxRetryInterval leaves time for several attempts before invoke.LimitRetries stops them.
const maxRetryInterval = 20 * time.Second

// Limits holds the timeouts for one attempt and for all attempts. Total includes the time spent
// waiting for a worker.
type Limits struct{ Attempt, Total time.Duration }

// Call holds the options of one activity.
type Call struct {
	Limits   Limits
	Summary  string // shown in the Temporal UI
	Priority int
	// Attempts limits the attempts of a watch. Zero means unlimited on a server, but 10 in the
	// SDK's test environment.
	Attempts int32
}

// WithCall sets the options for a provider call. The total timeout returns control to the
// workflow during an outage.
func WithCall(ctx workflow.Context, c Call) workflow.Context {
	return workflow.WithActivityOptions(ctx, workflow.ActivityOptions{
		StartToCloseTimeout:    c.Limits.Attempt,
		ScheduleToCloseTimeout: c.Limits.Total,
		HeartbeatTimeout:       invoke.HeartbeatTimeout,
		Summary:                c.Summary,
		Priority:               temporal.Priority{PriorityKey: c.Priority},
		RetryPolicy: &temporal.RetryPolicy{
			InitialInterval: initialRetryInterval, BackoffCoefficient: 2, MaximumInterval: maxRetryInterval,
			NonRetryableErrorTypes: classNames(func(c providers.Class) bool { return c != providers.ErrTransient }),
		},
	})
}

// WithBackground sets the options for a maintenance activity, which yields to creates and
// deletes.
func WithBackground(ctx workflow.Context, summary string, attempt, total time.Duration) workflow.Context {
	return WithCall(ctx, Call{Limits: Limits{Attempt: attempt, Total: total}, Summary: summary, Priority: PriorityRead})
}

// WithWatch sets the options for an activity that polls by retry, such as AwaitChange. Provider
// errors are not retried, because each is a change that the workflow must see.
func WithWatch(ctx workflow.Context, c Call) workflow.Context {
	return workflow.WithActivityOptions(ctx, workflow.ActivityOptions{
		StartToCloseTimeout:    c.Limits.Attempt,
		ScheduleToCloseTimeout: c.Limits.Total,
		HeartbeatTimeout:       invoke.HeartbeatTimeout, // detects a dead worker before the attempt times out
		Summary:                c.Summary,
		Priority:               temporal.Priority{PriorityKey: priorityWatch},
		RetryPolicy: &temporal.RetryPolicy{
			InitialInterval: initialRetryInterval, MaximumInterval: time.Minute, MaximumAttempts: c.Attempts,
			NonRetryableErrorTypes: allClasses, // shared, because every cached watch retains it
		},
	})
}

var allClasses = classNames(func(providers.Class) bool { return true })

func classNames(keep func(providers.Class) bool) (names []string) {
	for _, class := range providers.Classes() {
		if keep(class) {
			names = append(names, string(class))
		}
	}
	return names
}
