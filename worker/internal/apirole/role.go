// Package apirole is the role "api" of a worker: the REST API, discovery, the web page, the codec server, the echo
// server and the metrics of the schedules.
package apirole

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/status"
	"github.com/egressfleet/egressfleet/api/server"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/problems"
	"github.com/egressfleet/egressfleet/worker/internal/temporalconn"
)

// Deps are the dependencies of a Role.
type Deps struct {
	Life     *lifecycle.Process
	Temporal *temporalconn.Conn
	Keys     *codec.Ring
	// Routes has the options that the API shares with the gateway's own routes.
	Routes server.Options
	// GatewayAddress is where the gateway of this process listens, if it has one.
	GatewayAddress string
	Files          *followed.Files
	Problems       *problems.List
	Metrics        prometheus.Registerer
	Log            *slog.Logger
}

// Role is a running API.
type Role struct {
	life      *lifecycle.Process
	server    *server.Server
	address   string
	schedules *ScheduleMetrics
	stalls    []*stallWatch
}

// New serves the API. Until the connection to Temporal is open, /healthz succeeds and fleet requests return 503.
func New(ctx context.Context, cfg config.Config, deps Deps) (*Role, error) {
	options, err := serverOptions(cfg, deps)
	if err != nil {
		return nil, lifecycle.Usage(err)
	}
	l, err := deps.Life.Listen(ctx, cfg.API.Listen, "the API", config.EnvAPIPort)
	if err != nil {
		return nil, err
	}
	r := &Role{
		life:      deps.Life,
		server:    server.New(deps.Temporal.Fleet, options), //nolint:contextcheck // handlers use the request context
		address:   l.Addr().String(),
		schedules: NewScheduleMetrics(deps.Temporal.Fleet.ScheduleState, deps.Log),
		stalls: []*stallWatch{
			watchPauses(deps.Temporal.Fleet, deps.Log),
			watchTasks(fleet.NewTaskFinder(deps.Temporal.Fleet, deps.Temporal.Namespace()), deps.Log),
		},
	}
	deps.Metrics.MustRegister(options.View, r.schedules) // only this role exports the fleet's gauges
	deps.Problems.Add(r.schedules)
	for _, watch := range r.stalls {
		deps.Problems.Add(watch)
	}
	deps.Life.ServeClients(ctx, "API", lifecycle.UntilHandOver, func(ctx context.Context) error {
		return r.server.Run(ctx, l)
	})
	return r, nil
}

func serverOptions(cfg config.Config, deps Deps) (_ server.Options, err error) {
	options := deps.Routes
	options.Installation = cfg.Installation
	options.StateDir = cmp.Or(deps.Life.Instructions().StateDir(), cfg.Gateway.StateDir)
	options.GatewayPeers = cfg.Gateway.Peers
	options.GatewayCertificateFile = cfg.Gateway.TLS.Certificate
	if cfg.Codec.TokensFile != "" {
		options.Codec, err = deps.Keys.Endpoint(codec.EndpointOptions{
			TokensFile: cfg.Codec.TokensFile, Origins: cfg.Codec.Origins, Memory: deps.Files.Fallback(), Logger: deps.Log,
		})
		if err != nil {
			return options, err
		}
		deps.Files.Add(codec.TokensFile(cfg.Codec.TokensFile))
	}
	addWorkflowLinks(&options, cfg.Temporal.UI, deps.Temporal.Namespace())
	options.GatewayURL, err = gatewayURL(cfg.Gateway, deps.GatewayAddress)
	if err != nil {
		return options, err
	}
	options.TLS, err = deps.Files.ServerTLS(cfg.API.TLS, "api.tls")
	return options, err
}

// Address returns the bound host:port.
func (r *Role) Address() string { return r.address }

// Watched reports whether a client is waiting for the fleet to change.
func (r *Role) Watched() bool { return r.server.Watched() }

// WatchTemporal begins to read the schedules and the stalled workflows. The connection to Temporal must be open.
func (r *Role) WatchTemporal(ctx context.Context) {
	r.life.Serve(ctx, "schedules", lifecycle.UntilHandOver, r.schedules.run)
	for _, watch := range r.stalls {
		r.life.Go(ctx, lifecycle.UntilHandOver, watch.run)
	}
}

// Reporter returns the source of the status that the API serves.
func (r *Role) Reporter() status.Reporter { return r.server }
