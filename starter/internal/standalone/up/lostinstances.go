package up

import (
	"context"
	"errors"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/internal/fleet/schedules"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/workflows/drift"
)

const (
	// lostTimeout ends the wait for a proxy that finds its instance after all, because the listing was wrong.
	lostTimeout = time.Minute
	// viewLag is how long an idle gateway can take to see a change. While it still sees a Pool as Degraded, it
	// answers 503 at once, so "up" waits this long after the Pool has replaced its lost instances.
	viewLag = 6 * time.Second
)

// findLostInstances starts the replacement of the instances that have gone while the fleet was stopped. That would
// otherwise wait minutes for the schedule.
func (f *Fleet) findLostInstances(ctx context.Context, client *fleet.Client) {
	if !f.found.hasFleet {
		return
	}
	sweep := schedules.DriftSweep()
	sweep.ID += "/up"                                                 // so that it never conflicts with "drift run"
	_ = client.RunSweep(ctx, sweep, drift.Input{}, new(drift.Result)) // after a failure, the schedule does it
}

// withdrawLostInstances returns once no proxy offers an instance that has gone while the fleet was stopped, as those of
// the provider local do at a reboot. Until then, a Pool's status counts such members as ready.
func (f *Fleet) withdrawLostInstances(ctx context.Context, client *fleet.Client) (hasLost bool) {
	ctx, cancel := context.WithTimeout(ctx, lostTimeout)
	defer cancel()
	_ = wait.Poll(ctx, func(callCtx context.Context) error {
		proxies, err := client.List(callCtx, "")
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(proxies, f.found.isLost) {
			return nil
		}
		if !hasLost {
			hasLost = true
			f.logf("replacing the instances that have gone while the fleet was stopped …")
			f.findLostInstances(ctx, client)
		}
		return errors.New("a proxy offers an instance that has gone")
	})
	return hasLost
}

// isLost reports whether p still offers an instance that its backend did not list as running when the fleet started.
func (found findings) isLost(p v1.Proxy) bool {
	if _, usable := v1.EndpointOf(p); !usable || p.Status.Since.After(found.at) {
		return false
	}
	hasAnswered := slices.ContainsFunc(found.existing.Backends, func(b inventory.Backend) bool {
		return b.Name == p.Spec.Provider && b.Current && b.Err == nil
	})
	wasRunning := slices.ContainsFunc(found.existing.Resources, func(r inventory.Resource) bool {
		return r.ID == p.Status.ProviderID && r.State == providers.StateRunning
	})
	return hasAnswered && !wasRunning
}
