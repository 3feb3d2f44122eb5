package instance

import (
	"context"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/providers"
)

const (
	// maxConcurrentPrepares limits the activity slots that one provider's Prepare calls occupy,
	// so that a fleet waiting for an image cannot starve deletes.
	maxConcurrentPrepares = 4
	prepareRetryDelay     = 10 * time.Second
)

// PrepareInput is the input of PrepareInstance.
type PrepareInput struct {
	Provider  string              `json:"provider"`
	UID       string              `json:"uid"`
	Attempt   int                 `json:"attempt"`
	Owner     string              `json:"owner"`
	Placement providers.Placement `json:"placement,omitzero"`
	Port      int                 `json:"port"`
}

// PrepareInstance fetches the prerequisites of a create, such as an image. It is a no-op for
// providers that are not a Preparer. Over the concurrency limit it waits by activity retry,
// which writes no history.
func (a *Activities) PrepareInstance(ctx context.Context, in PrepareInput) error {
	release, ok := a.preparing.tryAcquire(in.Provider)
	if !ok {
		return invoke.RetryAfter(prepareRetryDelay, "the provider is busy preparing other instances")
	}
	defer release()
	_, err := call(ctx, a, in.Provider, func(ctx context.Context, p providers.Provider) (struct{}, error) {
		preparer, ok := providers.As[providers.Preparer](p)
		if !ok {
			return struct{}{}, nil
		}
		return struct{}{}, preparer.Prepare(ctx, providers.CreateRequest{
			Name: providers.NameFromUID(in.UID), UID: in.UID, Attempt: in.Attempt,
			Installation: a.Installation, Owner: in.Owner, Placement: in.Placement, Port: in.Port,
		})
	})
	return err
}

// prepareLimiter counts the running Prepare calls of each provider.
type prepareLimiter struct {
	mu     sync.Mutex
	active map[string]int
}

func (l *prepareLimiter) tryAcquire(provider string) (release func(), ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.active == nil {
		l.active = map[string]int{}
	}
	if l.active[provider] >= maxConcurrentPrepares {
		return nil, false
	}
	l.active[provider]++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.active[provider]--
	}, true
}
