// Package invoke calls providers from activities, with deadlines, heartbeats and panic recovery.
package invoke

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"go.temporal.io/sdk/activity"

	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// gracePeriod is how long a provider has to return after its context is done.
const gracePeriod = 3 * time.Second

// ErrPanicked tells a panic from a hang in the error of Guard.
var ErrPanicked = errors.New("the provider panicked")

// Lookup returns a configured provider and a function that releases it.
type Lookup func(name string) (p providers.Provider, release func(), ok bool)

// Result is the outcome of a provider call.
type Result[T any] struct {
	Value T
	Err   error
}

// Provider calls fn with the named provider. It sets a deadline, sends heartbeats while fn runs
// and encodes the error for the workflow.
func Provider[T any](
	ctx context.Context, lookup Lookup, name string, fn func(context.Context, providers.Provider) (T, error),
) (out T, err error) {
	p, release, ok := lookup(name)
	if !ok {
		return out, providererr.Encode(
			providers.Wrap(providers.ErrPermanent, "lookup", name, "", providererr.ErrNotConfigured))
	}
	ctx, cancel := AttemptContext(withLogger(ctx, name))
	defer cancel()
	ctx, stop := Heartbeat(ctx)
	ctx, unref := withRefCount(ctx, release)
	r := Guard(ctx, name, func(ctx context.Context) (T, error) {
		defer unref() // a hung call still uses the provider
		return fn(ctx, p)
	})
	stop() // before retryQueued, whose heartbeat must be the last
	if errors.Is(r.Err, cloudapi.ErrQueued) {
		return r.Value, retryQueued(ctx, providererr.Encode(r.Err))
	}
	return r.Value, LimitRetries(ctx, providererr.Encode(r.Err))
}

// Guard runs fn and turns a panic or a hang into a transient error. A hung call leaks its
// goroutine but frees the worker's activity slot.
func Guard[T any](ctx context.Context, name string, fn func(context.Context) (T, error)) Result[T] {
	done := make(chan Result[T], 1)
	go func() {
		var r Result[T]
		returned := false
		defer func() {
			if p := recover(); !returned {
				if p == nil {
					p = "it called runtime.Goexit"
				}
				r.Err = providers.Wrap(providers.ErrTransient, "call", name, "", fmt.Errorf("%w: %v", ErrPanicked, p))
			}
			done <- r
		}()
		r.Value, r.Err = fn(ctx)
		returned = true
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
		return Result[T]{Err: providers.Wrap(providers.ErrTransient, "call", name, "",
			fmt.Errorf("the provider did not return within %s of its deadline: %w", gracePeriod, context.Cause(ctx)))}
	}
}

func withLogger(ctx context.Context, provider string) context.Context {
	return providers.WithLogger(ctx, providers.Logger(ctx).With(
		slog.String("workflow", activity.GetInfo(ctx).WorkflowExecution.ID), slog.String("provider", provider)))
}

// AttemptContext returns a context that expires before the activity attempt does, so that the
// workflow receives the backend's error instead of a bare timeout.
func AttemptContext(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(deadline)*4/5)
}

// WithTimeout makes one of several calls inside Provider. It returns on time even if fn hangs,
// so that the rest of a sweep can proceed.
func WithTimeout[T any](
	ctx context.Context, timeout time.Duration, provider string, fn func(context.Context) (T, error),
) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	unref := func() {}
	if rc, ok := ctx.Value(refCountKey{}).(*refCount); ok {
		unref = rc.ref()
	}
	r := Guard(ctx, provider, func(ctx context.Context) (T, error) {
		defer unref()
		return fn(ctx)
	})
	return r.Value, r.Err
}

// SweepContext returns a context that expires early enough for a sweep to return its report.
func SweepContext(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-2*gracePeriod))
}
