package ceiling

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// heldTimeout bounds a HeldFunc, for which creates wait.
const heldTimeout = 20 * time.Second

// HeldFunc returns the ID and the UID of each instance that a provider's proxies have.
type HeldFunc func(ctx context.Context, provider string) ([]providers.Instance, error)

// CountHeld makes l also count the instances that proxies have and that no listing shows. Those have lost their marks,
// or are in a region, namespace or host that the settings no longer name. Call it before l is in use.
//
// The proxies are the source because they outlast a worker, and because they give the count an end. Asking the backend
// would do neither: a new worker has no IDs to ask for, and a place that is gone for good never answers. Here the slot
// is free once the proxy has found its instance gone, or has been deleted with skipCleanup.
func (l *Limit) CountHeld(held HeldFunc) { l.held = held }

// addHeld returns the listed instances, and those that only the proxies show.
func (l *Limit) addHeld(ctx context.Context, listed []providers.Instance) ([]providers.Instance, error) {
	if l.held == nil {
		return listed, nil
	}
	ctx, cancel := context.WithTimeout(ctx, heldTimeout)
	defer cancel()
	held, err := l.held(ctx, l.name)
	if err != nil {
		return listed, err
	}

	listedIDs := make(map[string]bool, len(listed))
	listedUIDs := make(map[string]bool, len(listed))
	for _, i := range listed {
		listedIDs[i.ID] = true
		listedUIDs[i.UID] = true
	}
	unlisted := slices.DeleteFunc(l.ledger.missed.without(held), func(i providers.Instance) bool {
		return listedIDs[i.ID] || listedUIDs[i.UID]
	})
	return slices.Concat(listed, unlisted), nil
}

// missedIDs holds the IDs that the latest Get has not found. A proxy's record lags behind that Get, and would otherwise
// keep the slot from the next member of a rotation.
type missedIDs struct {
	mu sync.Mutex
	at map[string]time.Time
}

// missedLife exceeds the time for which a proxy keeps the ID of an instance that is gone. A proxy that keeps it for
// longer reads it again.
const missedLife = 10 * time.Minute

func (m *missedIDs) add(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.at == nil {
		m.at = map[string]time.Time{}
	}
	maps.DeleteFunc(m.at, func(_ string, at time.Time) bool { return time.Since(at) > missedLife })
	m.at[id] = time.Now()
}

func (m *missedIDs) remove(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.at, id)
}

// without returns the instances that were not missed.
func (m *missedIDs) without(all []providers.Instance) []providers.Instance {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(all), func(i providers.Instance) bool {
		_, isMissed := m.at[i.ID]
		return isMissed
	})
}
