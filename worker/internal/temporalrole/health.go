package temporalrole

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/healthrule"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/providers/shared/traits"
)

func (r *Role) healthActivities(instances *instance.Activities) *health.Activities {
	fleet := firewallAwareFleet{
		Health: fleetadapter.Health{Client: r.fleet},
		behind: func(provider string) bool { return r.Upkeep.firewalls.Behind(r.Providers, provider) },
	}
	prober := &probe.Prober{OtherAddresses: r.otherAddresses, TargetFailed: CountTargetFailures(r.Metrics)}
	return &health.Activities{
		Instances: instances, Fleet: fleet, Prober: prober, TargetOf: r.probeTarget, FallbackOf: r.probeFallback,
		Metrics: health.NewMetrics(r.Metrics), Disruption: r.cfg.Disruption,
	}
}

// CountTargetFailures registers a counter and returns the function that increments it. While the fallback
// stands in for health.target, nothing else shows that the target is down.
func CountTargetFailures(registry prometheus.Registerer) func(probe.Target) {
	failures := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "egressfleet_health_target_failures_total",
		Help: "Direct probes of a health target that failed.",
	}, []string{"target"})
	registry.MustRegister(failures)
	return func(target probe.Target) { failures.WithLabelValues(target.Address()).Inc() }
}

// otherAddresses returns the addresses whose reply shows that this worker's network works. They come from
// the whole fleet, because a batch may hold only the proxies of a provider that is down.
func (r *Role) otherAddresses(ctx context.Context) []string {
	var addresses []string
	for _, target := range r.Targets.list() {
		addresses = append(addresses, target.Address())
	}
	listing, err := r.fleet.Follow(ctx)
	if err != nil {
		r.Log.Warn("cannot list the proxies to test this worker's network with", slog.String("error", err.Error()))
		return addresses
	}
	return append(addresses, healthrule.OtherAddresses(listing.Proxies)...)
}

// probeTarget returns the target for a provider's proxies: the echo server for local providers,
// and otherwise health.target. That has no default, so that no third party receives unsolicited
// probes.
func (r *Role) probeTarget(provider string) probe.Target {
	if r.isLocal(provider) {
		return r.echoTarget()
	}
	r.warnIfNoTarget()
	return r.Targets.Main
}

// warnIfNoTarget is called for a provider that would use health.target. It warns only once.
func (r *Role) warnIfNoTarget() {
	if !r.Targets.Main.IsZero() {
		return
	}
	r.noTargetWarning.Do(func() {
		r.Log.Warn("health.target is not set, so health checks show only that a proxy responds, and not that it "+
			"carries traffic; set it to a TLS server, or give each proxy a spec.healthCheck.target",
			slog.String("setting", "EGRESSFLEET_HEALTH_TARGET"))
	})
}

// probeFallback returns the fallback for a provider's proxies. Local ones have none.
func (r *Role) probeFallback(provider string) probe.Target {
	if r.isLocal(provider) {
		return probe.Target{}
	}
	return r.Targets.Fallback
}

func (r *Role) isLocal(provider string) bool {
	return traits.Of(r.Providers.TypeOf(provider)).OnThisMachine
}

// echoTarget returns the zero Target if this process neither runs the echo server nor has its
// certificate.
func (r *Role) echoTarget() probe.Target {
	if !r.Echo.IsZero() {
		return r.Echo
	}
	if r.cfg.Echo.Certificate == "" {
		return probe.Target{}
	}
	roots, err := echo.ReadRoots(r.cfg.Echo.Certificate)
	if err != nil {
		r.Log.Warn("cannot load the echo certificate", slog.String("setting", config.EnvEchoCertificate),
			slog.String("error", err.Error()))
		return probe.Target{}
	}
	return probe.Target{Host: r.cfg.Echo.Listen().Host, Port: r.cfg.Echo.Port, Roots: roots}
}
