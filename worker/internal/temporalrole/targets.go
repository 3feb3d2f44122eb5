package temporalrole

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/egressfleet/egressfleet/activities/healthrule"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges"
)

// Targets are health.target and health.fallbackTarget. Those that are not set are zero.
type Targets struct{ Main, Fallback probe.Target }

// ParseTargets returns the targets of cfg.
func ParseTargets(cfg config.Health) (Targets, error) {
	main, fallback, err := healthrule.ParseTargets(cfg.Target, cfg.FallbackTarget)
	return Targets{Main: main, Fallback: fallback}, err
}

// list returns those that are set, in order.
func (t Targets) list() []probe.Target {
	return slices.DeleteFunc([]probe.Target{t.Main, t.Fallback}, probe.Target.IsZero)
}

// addressLookup returns nil if there is no health target. The lookup asks the fallback if the target fails,
// because a worker that starts during the target's outage could otherwise create nothing.
func (t Targets) addressLookup() func(context.Context) (netip.Addr, error) {
	if t.Main.IsZero() {
		return nil
	}
	return func(ctx context.Context) (netip.Addr, error) {
		address, err := sourceranges.Lookup(ctx, t.Main.Address(), t.Main.Roots)
		if err == nil || t.Fallback.IsZero() {
			return address, err
		}
		address, fallbackErr := sourceranges.Lookup(ctx, t.Fallback.Address(), t.Fallback.Roots)
		if fallbackErr != nil {
			return netip.Addr{}, fmt.Errorf("%w; health.fallbackTarget %s: %w",
				err, t.Fallback.Address(), errors.Unwrap(fallbackErr))
		}
		return address, nil
	}
}
