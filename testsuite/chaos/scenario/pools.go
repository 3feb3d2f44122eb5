package scenario

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/members"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/echo"
)

// serveProbeTarget serves an echo server on loopback until ctx is done.
func serveProbeTarget(ctx context.Context, logger *slog.Logger) (probe.Target, error) {
	server, err := echo.New()
	if err != nil {
		return probe.Target{}, err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return probe.Target{}, err
	}
	go func() { _ = server.Serve(ctx, l, logger) }()
	address := netip.MustParseAddrPort(l.Addr().String())
	return probe.Target{Host: address.Addr().String(), Port: int(address.Port()), Roots: server.Roots()}, nil
}

// poolActivities returns the activities that Pools and their members need. RemoteProvider has no
// probe target, so a member there is ready once its port accepts connections.
func poolActivities(instances *instance.Activities, client *fleet.Client, target probe.Target) []any {
	const waitSlots = 16 // enough for every Pool of a scenario
	thresholds := probe.DefaultThresholds()
	thresholds.Pause = time.Second
	return []any{
		&members.Activities{Instances: instances, Fleet: fleet.MembersOf(client), WaitSlots: waitSlots},
		&health.Activities{
			Instances: instances, Fleet: fleetadapter.Health{Client: client}, Prober: &probe.Prober{Thresholds: thresholds},
			Metrics: health.NewMetrics(prometheus.NewRegistry()),
			TargetOf: func(provider string) probe.Target {
				if provider == RemoteProvider {
					return probe.Target{}
				}
				return target
			},
		},
	}
}

// renewPools makes every Pool continue as new, as the real worker does when it starts.
func renewPools(ctx context.Context, client *fleet.Client) {
	for fleet.MembersOf(client).RenewPools(ctx) != nil {
		if sleep.For(ctx, redialInterval) != nil {
			return
		}
	}
}
