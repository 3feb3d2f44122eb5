package temporalrole

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/providers/registry"
	checkworkflow "github.com/egressfleet/egressfleet/workflows/providercheck"
)

const (
	// secondPassDelay is the wait before signalling again. A call in flight on the old provider
	// may block its proxy after the first pass, and Visibility lags.
	secondPassDelay = 30 * time.Second
	// Failed releases are retried with exponential backoff. Giving up is safe, because blocked
	// proxies recheck hourly.
	initialBackoff = time.Second
	maxBackoff     = time.Minute
	maxAttempts    = 15
	// attemptTimeout bounds one attempt of retry.
	attemptTimeout = time.Minute
	// recallTimeout is short, because the worker's start waits for it.
	recallTimeout = 2 * time.Second
)

// releaseFunc is a method of releaseClient.
type releaseFunc func(ctx context.Context, provider string) (fleet.Released, error)

type releaseClient interface {
	Release(ctx context.Context, provider string) (fleet.Released, error)
	ReleaseAtStart(ctx context.Context, provider string) (fleet.Released, error)
	ReleaseRecovered(ctx context.Context, provider string) (fleet.Released, error)
}

// releaser unblocks proxies when their provider's configuration may have changed, or its check passes again.
type releaser struct {
	log  *slog.Logger
	work sync.WaitGroup

	mu      sync.Mutex
	start   func(releaseRequest) // nil until open is called
	pending []releaseRequest     // from before open
	failing map[string][]string  // by provider, the targets that have failed its latest check
}

// releaseRequest asks to unblock the proxies of a provider.
type releaseRequest struct {
	provider string
	method   func(releaseClient, context.Context, string) (fleet.Released, error)
}

func newReleaser(log *slog.Logger) *releaser {
	return &releaser{log: log, failing: map[string][]string{}}
}

// reloaded releases the proxies of the changed providers in the background. It may be called
// before open.
func (r *releaser) reloaded(o registry.Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	method := releaseClient.Release
	if o.First {
		method = releaseClient.ReleaseAtStart
	}
	for _, name := range o.Touched() {
		r.request(releaseRequest{name, method})
	}
}

// checked releases the proxies of each provider on which a target has stopped failing, as when a suspended account is
// restored. Nothing in the files changes then, so they would otherwise wait for their hourly retry.
func (r *releaser) checked(results []providercheck.Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, result := range results {
		before := r.failing[result.Provider]
		r.failing[result.Provider] = targetsOf(result, false)
		hasRecovered := slices.ContainsFunc(before, func(target string) bool {
			return slices.Contains(targetsOf(result, true), target)
		})
		// A check that hangs fails under the provider's own name, which no passing check has as a target.
		allPass := len(before) > 0 && len(r.failing[result.Provider]) == 0
		if hasRecovered || allPass {
			r.request(releaseRequest{result.Provider, releaseClient.ReleaseRecovered})
		}
	}
}

func targetsOf(result providercheck.Result, ready bool) (names []string) {
	for _, target := range result.Targets {
		if target.Ready == ready {
			names = append(names, target.Target)
		}
	}
	return names
}

// request needs r.mu.
func (r *releaser) request(next releaseRequest) {
	if r.start == nil {
		r.pending = append(r.pending, next)
		return
	}
	r.start(next)
}

// open starts the releases until ctx is done.
func (r *releaser) open(ctx context.Context, f releaseClient) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.start = func(next releaseRequest) {
		send := func(ctx context.Context, provider string) (fleet.Released, error) {
			return next.method(f, ctx, provider)
		}
		r.work.Go(func() { r.releaseTwice(ctx, next.provider, send) })
	}
	for _, next := range r.pending {
		r.start(next)
	}
	r.pending = nil
}

func (r *releaser) releaseTwice(ctx context.Context, name string, release releaseFunc) {
	r.releaseWithRetry(ctx, name, release)
	if sleep.For(ctx, secondPassDelay) == nil {
		r.releaseWithRetry(ctx, name, release)
	}
}

func (r *releaser) releaseWithRetry(ctx context.Context, name string, release releaseFunc) {
	var released fleet.Released
	err := retry(ctx, maxAttempts, func(ctx context.Context) (err error) {
		released, err = release(ctx, name)
		return err
	})
	log := r.log.With(slog.String("provider", name), slog.Int("found", released.Found), slog.Int("told", released.Told))
	switch {
	case err != nil:
		log.Error("could not signal every proxy after a provider change; the rest recheck within an hour",
			slog.String("error", err.Error()))
	case released.Found > 0:
		log.Info("signalled proxies after a provider change")
	}
}

// retry calls fn until it succeeds, with exponential backoff. Its error wraps the last one of fn.
func retry(ctx context.Context, attempts uint, fn func(context.Context) error) error {
	attempt := func() (struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		return struct{}{}, fn(ctx)
	}
	delays := &backoff.ExponentialBackOff{InitialInterval: initialBackoff, Multiplier: 2, MaxInterval: maxBackoff}
	_, err := backoff.Retry(ctx, attempt,
		backoff.WithBackOff(delays), backoff.WithMaxTries(attempts), backoff.WithMaxElapsedTime(0))
	return err
}

func (r *Role) releaseBlocked(ctx context.Context) {
	r.Upkeep.releaser.open(ctx, r.fleet)
	<-ctx.Done()
	r.Upkeep.releaser.work.Wait()
}

// recallLastCheck lets the releaser notice a provider that has recovered while no worker ran. Without that check,
// the proxies retry within an hour. It also tells the providers where their instances were.
func (r *Role) recallLastCheck(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	var last checkworkflow.Result
	if _, err := r.fleet.LastResult(ctx, checkworkflow.Schedule, &last); err == nil {
		r.Upkeep.releaser.checked(last.Providers)
		for _, result := range last.Providers {
			r.Providers.RecallPlaces(result.Provider, result.Places)
		}
	}
}
