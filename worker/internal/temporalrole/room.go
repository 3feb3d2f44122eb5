package temporalrole

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
)

const (
	roomInterval = 15 * time.Second
	// longestWait exceeds the time after which a proxy that maxInstances has refused asks again by itself.
	longestWait = 10 * time.Minute
)

// roomClient is the part of the fleet client that wakes the proxies that wait for room.
type roomClient interface {
	Shared(ctx context.Context, provider string) ([]*v1.Proxy, error)
	Retry(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Proxy, error)
}

// fillRoom retries the proxies that maxInstances has refused, once it is raised or removed, or an instance is gone.
// They would otherwise wait five minutes, as for a quota.
func (r *Role) fillRoom(ctx context.Context) {
	filler := roomFiller{client: r.fleet, wasClear: map[string]bool{}}
	var loadedAt time.Time
	timing.Every(ctx, roomInterval, func() {
		if latest := r.Providers.Status().LoadedAt; !latest.Equal(loadedAt) {
			loadedAt = latest
			clear(filler.wasClear) // a ceiling that was removed has taken its record of refusals with it
		}
		for _, name := range r.Providers.Names() {
			p, release, _ := r.Providers.Lookup(name)
			err := filler.retryRefused(providers.WithLogger(ctx, r.Log), name, p)
			release()
			if err != nil && ctx.Err() == nil {
				r.Log.Warn("cannot retry the proxies that wait for room under maxInstances",
					slog.String("provider", name), slog.String("error", err.Error()))
			}
		}
	})
}

// roomFiller is the state of fillRoom.
type roomFiller struct {
	client roomClient
	// wasClear has the providers for which this worker has once found no waiting proxy. A ceiling knows only of its own
	// refusals, so Temporal is asked about every other provider: the previous worker may have left a proxy waiting.
	wasClear map[string]bool
}

// retryRefused retries as many proxies as there is room for, the oldest first.
func (f roomFiller) retryRefused(ctx context.Context, provider string, p providers.Provider) error {
	limit, hasCeiling := providers.As[*ceiling.Limit](p)
	hasRefused := hasCeiling && limit.HasRefused(time.Now().Add(-longestWait))
	if f.wasClear[provider] && !hasRefused {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	proxies, err := f.client.Shared(ctx, provider)
	if err != nil {
		return err
	}
	waiting := slices.DeleteFunc(proxies, func(p *v1.Proxy) bool { return !waitsForRoom(p) })
	if len(waiting) == 0 {
		f.wasClear[provider] = true
		return nil
	}

	room := len(waiting)
	if hasCeiling {
		room, err = limit.Room(ctx)
		if err != nil {
			return err
		}
	}
	slices.SortStableFunc(waiting, func(a, b *v1.Proxy) int { return a.Metadata.CreatedAt.Compare(b.Metadata.CreatedAt) })
	for _, next := range waiting[:min(room, len(waiting))] {
		m := next.Metadata
		_, err := f.client.Retry(ctx, m.Namespace, m.Name, "maxInstances has room", fleet.Request{ID: rand.Text()})
		if err != nil && !errors.Is(err, fleet.ErrNotFound) {
			return err
		}
	}
	return nil
}

func waitsForRoom(p *v1.Proxy) bool {
	provisioned, _ := p.Status.Condition(v1.ConditionProvisioned)
	isBackingOff := !p.Status.NextAttemptAt.IsZero()
	return provisioned.Reason == v1.ReasonMaxInstancesReached && isBackingOff && p.Status.Phase != v1.PhaseDeleting
}
