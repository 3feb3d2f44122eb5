package temporalrole

import (
	"context"
	"log/slog"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/workflows/health"
)

const (
	reprobeInterval = 2 * time.Second
	// maxReprobes limits a provider's concurrent probes, each of which is a workflow.
	maxReprobes = 32
)

// probeClient is the part of the fleet client that probes single proxies.
type probeClient interface {
	Shared(ctx context.Context, provider string) ([]*v1.Proxy, error)
	RequestProbe(ctx context.Context, namespace, name string) error
}

// reprobeAfterFirewallUpdates returns the proxies that a firewall has shut out to service, before the next round would.
//
// One probe is not enough: a cloud takes seconds to enforce a new rule, and a probe from before the update can still
// fail after it. So this goes on until a round has been due. It starts no round itself, because that could replace a
// proxy during those seconds.
func (r *Role) reprobeAfterFirewallUpdates(ctx context.Context) {
	timing.Every(ctx, reprobeInterval, func() {
		for _, name := range r.Upkeep.firewalls.UpdatedWithin(health.Interval) {
			if err := probeUnhealthy(ctx, r.fleet, name); err != nil && ctx.Err() == nil {
				r.Log.Warn("cannot probe the unhealthy proxies after an update of their firewall",
					slog.String("provider", name), slog.String("error", err.Error()))
			}
		}
	})
}

// probeUnhealthy does not wait for the results. The fleet ignores a request that closely follows a probe.
func probeUnhealthy(ctx context.Context, client probeClient, provider string) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	proxies, err := client.Shared(ctx, provider)
	if err != nil {
		return err
	}

	requested := 0
	for _, p := range proxies {
		isUnhealthy := p.Status.Healthy != nil && !*p.Status.Healthy
		if !isUnhealthy || !p.Status.Serving() {
			continue
		}
		if err := client.RequestProbe(ctx, p.Metadata.Namespace, p.Metadata.Name); err != nil {
			return err
		}
		requested++
		if requested == maxReprobes {
			break
		}
	}
	return nil
}
