package activities

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/providers"
)

// gracePeriod is how long a provider has to return after its context is done.
const gracePeriod = 3 * time.Second

// Result is the outcome of a provider call.
type result[T any] struct {
	out T
	err error
}

// Provider calls fn with the named provider. It sets a deadline, sends heartbeats while fn runs
// and encodes the error for the workflow.
func call[T any](
	ctx context.Context, a *Instances, name string, fn func(context.Context, providers.Provider) (T, error),
) (out T, err error) {
	p, release, ok := a.Lookup(name)
	if !ok {
		return out, ToApplicationError(providers.Wrap(providers.ErrPermanent, "lookup", name, "", errNotConfigured))
	}
	ctx, cancel := withinAttempt(withLogger(ctx, name))
	defer cancel()
	ctx, stop := beating(ctx)
	defer stop()
	ctx, unref := withRefCount(ctx, release)
	r := outlive(ctx, name, func(ctx context.Context) (T, error) {
		defer unref() // a hung call still uses the provider
		return fn(ctx, p)
	})
	return r.out, lastWord(ctx, ToApplicationError(r.err))
}

// Guard runs fn and turns a panic or a hang into a transient error. A hung call leaks its
// goroutine but frees the worker's activity slot.
func outlive[T any](ctx context.Context, name string, fn func(context.Context) (T, error)) result[T] {
	done := make(chan result[T], 1)
	go func() {
		var r result[T]
		defer func() {
			if p := recover(); p != nil {
				r.err = providers.Wrap(providers.ErrTransient, "call", name, "", fmt.Errorf("the provider panicked: %v", p))
			}
			done <- r
		}()
		r.out, r.err = fn(ctx)
	}()
	select {
	case r := <-done:
		return r
	case <-ctx.Done():
	}
	select {
	case r := <-done:
		return r
	case <-time.After(gracePeriod):
		return result[T]{err: providers.Wrap(providers.ErrTransient, "call", name, "",
			fmt.Errorf("the provider did not return within %s of its deadline: %w", gracePeriod, context.Cause(ctx)))}
	}
}

func withLogger(ctx context.Context, provider string) context.Context {
	return providers.WithLogger(ctx, providers.Logger(ctx).With(
		slog.String("workflow", activity.GetInfo(ctx).WorkflowExecution.ID), slog.String("provider", provider)))
}

// AttemptContext returns a context that expires before the activity attempt does, so that the
// workflow receives the backend's error instead of a bare timeout.
func withinAttempt(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(deadline)*4/5)
}

// LimitRetries makes err non-retryable once retryWindow has passed, whatever the attempt
// timeout.
func lastWord(ctx context.Context, err error) error {
	if err == nil || time.Since(activity.GetInfo(ctx).ScheduledTime) < retryWindow {
		return err
	}
	f := FaultOf(err)
	return temporal.NewApplicationErrorWithOptions(f.Text, string(f.Class), temporal.ApplicationErrorOptions{
		NonRetryable: true, Details: []any{f.Reason},
	})
}

// Heartbeat records provider progress as heartbeats, and repeats the latest one until the
// returned function is called. This lets Temporal detect a dead worker early.
func beating(ctx context.Context) (context.Context, func()) {
	if activity.GetInfo(ctx).HeartbeatTimeout == 0 {
		return ctx, func() {}
	}
	var mu sync.Mutex
	last := ""
	progressCtx := providers.WithProgress(ctx, func(done, total int64, label string) {
		mu.Lock()
		defer mu.Unlock()
		last = fmt.Sprintf("%s: %d of %d", label, done, total)
		activity.RecordHeartbeat(ctx, last)
	})
	stopped := make(chan struct{})
	go func() {
		tick := time.NewTicker(beat)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				mu.Lock()
				activity.RecordHeartbeat(ctx, last)
				mu.Unlock()
			case <-stopped:
				return
			}
		}
	}()
	return progressCtx, func() { close(stopped) }
}
