package temporalrole

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/providers/registry"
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
)

// releaseFunc is a method of releaseClient.
type releaseFunc func(ctx context.Context, provider string) (fleet.Released, error)

type releaseClient interface {
	Release(ctx context.Context, provider string) (fleet.Released, error)
	ReleaseUnconfigured(ctx context.Context, provider string) (fleet.Released, error)
}

// releaser unblocks proxies when their provider's configuration changes.
type releaser struct {
	log  *slog.Logger
	work sync.WaitGroup

	mu      sync.Mutex
	start   func(registry.Outcome) // nil until open is called
	pending []registry.Outcome     // loads that happened before open
}

func newReleaser(log *slog.Logger) *releaser { return &releaser{log: log} }

// reloaded releases the proxies of the changed providers in the background. It may be called
// before open.
func (r *releaser) reloaded(o registry.Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.start == nil {
		r.pending = append(r.pending, o)
		return
	}
	r.start(o)
}

// open starts processing loads until ctx is done.
func (r *releaser) open(ctx context.Context, f releaseClient) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.start = func(o registry.Outcome) {
		// The first load cannot detect changes, so it releases only proxies that were blocked by
		// an unconfigured provider.
		release := f.Release
		if o.First {
			release = f.ReleaseUnconfigured
		}
		for _, name := range o.Touched() {
			r.work.Go(func() { r.releaseTwice(ctx, name, release) })
		}
	}
	for _, o := range r.pending {
		r.start(o)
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

// retry calls fn until it succeeds, with exponential backoff. It returns the last error.
func retry(ctx context.Context, attempts int, fn func(context.Context) error) error {
	for attempt, backoff := 1, initialBackoff; ; attempt, backoff = attempt+1, min(2*backoff, maxBackoff) {
		attemptCtx, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := fn(attemptCtx)
		cancel()
		if err == nil || attempt == attempts {
			return err
		}
		if sleep.For(ctx, backoff) != nil {
			return err
		}
	}
}

func (r *Role) releaseBlocked(ctx context.Context) {
	r.Upkeep.releaser.open(ctx, r.fleet)
	<-ctx.Done()
	r.Upkeep.releaser.work.Wait()
}
