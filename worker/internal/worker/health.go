package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"

	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/internal/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/providers/local"
)

func (p *process) parseProbeTarget(context.Context) (err error) {
	if p.target, err = probe.ParseTarget(p.cfg.Health.Target); err != nil {
		return usageError{fmt.Errorf("health.target: %w", err)}
	}
	return nil
}

func (p *process) healthActivities(instances *instance.Activities) *health.Activities {
	fleet := firewallAwareFleet{
		Health: fleetadapter.Health{Client: p.fleet},
		behind: func(provider string) bool { return p.firewalls.Behind(p.providers, provider) },
	}
	return &health.Activities{
		Instances: instances, Fleet: fleet, Prober: &probe.Prober{}, TargetOf: p.probeTarget,
		Metrics: health.NewMetrics(p.registry), Disruption: p.cfg.Disruption,
	}
}

// probeTarget returns the target for a provider's proxies: the echo server for local providers,
// and otherwise health.target. That has no default, so that no third party receives unsolicited
// probes.
func (p *process) probeTarget(provider string) probe.Target {
	for _, info := range p.providers.Status().Providers {
		if info.Name == provider && info.Type == local.Type {
			return p.echoTarget()
		}
	}
	return p.target
}

// echoTarget returns the zero Target if this process neither runs the echo server nor has its
// certificate.
func (p *process) echoTarget() probe.Target {
	if p.echo != nil {
		host, port, err := net.SplitHostPort(p.addresses.Echo)
		number, convErr := strconv.Atoi(port)
		if errors.Join(err, convErr) == nil {
			return probe.Target{Host: host, Port: number, Roots: p.echo.Roots()}
		}
	}
	if p.cfg.Echo.Certificate == "" {
		return probe.Target{}
	}
	roots, err := echo.ReadRoots(p.cfg.Echo.Certificate)
	if err != nil {
		p.log.Warn("cannot load the echo certificate", slog.String("setting", config.EnvEchoCertificate),
			slog.String("error", err.Error()))
		return probe.Target{}
	}
	return probe.Target{Host: p.cfg.Echo.Listen().Host, Port: p.cfg.Echo.Port, Roots: roots}
}
