package firewall

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/providers"
)

const (
	syncTimeout = time.Minute
	// secondPassDelay is the wait before an update is repeated. A Create or a listing that was in
	// flight may write the previous ranges after the first pass.
	secondPassDelay = time.Minute
)

// update is the work of bringing one provider's firewall to its current ranges.
type update struct {
	cancel context.CancelFunc

	// These are guarded by Keeper.mu.
	err         error     // of the last attempt
	succeededAt time.Time // of the first attempt that has succeeded
}

// startUpdates gives each provider the address, and updates those whose ranges may have changed. Each
// has its own goroutine, so that none waits for another's backend.
func (k *Keeper) startUpdates(ctx context.Context, all Providers, group *sync.WaitGroup) {
	// Take the reloads first: one that follows is then seen in the next round.
	k.mu.Lock()
	reloaded := k.reloaded
	k.reloaded = map[string]bool{}
	k.mu.Unlock()

	managed := managedRanges(all)
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, u := range k.updates {
		if managed[name] == nil {
			u.cancel()
			delete(k.updates, name)
		}
	}

	for name, ranges := range managed {
		changed := k.known.address.IsValid() && ranges.Learn(k.known.address)
		upToDate := !changed && !reloaded[name]
		if _, err := ranges.Current(); err != nil || upToDate {
			continue
		}

		if previous := k.updates[name]; previous != nil {
			previous.cancel()
		}
		ctx, cancel := context.WithCancel(ctx)
		u := &update{cancel: cancel}
		k.updates[name] = u
		group.Go(func() {
			defer cancel()
			k.runUpdate(ctx, all, name, u)
			if ranges.IsAuto() && k.rivals.ReportOnly {
				keepComparing(ctx, all, name)
			}
		})
	}
}

func (k *Keeper) runUpdate(ctx context.Context, all Providers, name string, u *update) {
	log := k.log.With(slog.String("provider", name))
	ctx = providers.WithLogger(ctx, k.log)
	if !k.syncUntilDone(ctx, all, name, u) {
		return
	}
	log.Info("the firewall matches sourceRanges")
	if sleep.For(ctx, secondPassDelay) == nil {
		k.syncUntilDone(ctx, all, name, u)
	}
}

// syncUntilDone returns false if ctx is done before an attempt succeeds.
func (k *Keeper) syncUntilDone(ctx context.Context, all Providers, name string, u *update) bool {
	delays := retryDelays()
	for failures := 1; ; failures++ {
		err := syncOnce(ctx, all, name)
		if ctx.Err() != nil {
			return false
		}
		k.mu.Lock()
		u.err = err
		if err == nil && u.succeededAt.IsZero() {
			u.succeededAt = time.Now()
		}
		k.mu.Unlock()
		if err == nil {
			return true
		}
		if failures == 1 {
			k.log.Warn("cannot update the firewall; retrying", slog.String("provider", name), slog.String("error", err.Error()))
		}
		if sleep.For(ctx, delays.NextBackOff()) != nil {
			return false
		}
	}
}

func syncOnce(ctx context.Context, all Providers, name string) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	p, release, _ := all.Lookup(name)
	defer release()
	if f, ok := providers.As[providers.Firewalled](p); ok {
		return f.SyncFirewall(ctx)
	}
	return nil // removed by a reload
}

// updateError returns why a provider's firewall does not have its current ranges, or nil.
func (k *Keeper) updateError(name string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if u := k.updates[name]; u != nil {
		return u.err
	}
	return nil
}

// Behind reports whether a provider's firewall may lack this machine's address because auto has no
// address yet, or because the update is under way or fails.
func (k *Keeper) Behind(all Providers, name string) bool {
	ranges := managedRanges(all)[name]
	if ranges == nil {
		return false
	}
	if _, err := ranges.Current(); err != nil {
		return true
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	u := k.updates[name]
	if u == nil {
		return false
	}
	return u.err != nil || u.succeededAt.IsZero()
}

// UpdatedWithin returns the providers whose firewall has been brought to its current ranges within the last period.
func (k *Keeper) UpdatedWithin(period time.Duration) (names []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, u := range k.updates {
		if time.Since(u.succeededAt) < period {
			names = append(names, name)
		}
	}
	return names
}
