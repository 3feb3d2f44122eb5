package gatewayrole

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/status"
	"github.com/egressfleet/egressfleet/api/fleet/usagesync"
	"github.com/egressfleet/egressfleet/api/server"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/peering"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/gateway/statestore"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/problems"
	"github.com/egressfleet/egressfleet/worker/internal/providerset"
	"github.com/egressfleet/egressfleet/worker/internal/sharedview"
)

// Deps are the dependencies of a Role.
type Deps struct {
	Life      *lifecycle.Process
	Files     *followed.Files
	View      *sharedview.View
	Fleet     *fleet.Client    // nil without Temporal
	Tokens    *access.File     // nil admits only the owner, without a login
	Providers *providerset.Set // nil unless another role has built them
	// HealthTarget, unless it is zero, is where the entries of the list are probed to.
	HealthTarget probe.Target
	// Routes has the options that the gateway's own routes share with the API.
	Routes   server.Options
	Problems *problems.List
	Metrics  prometheus.Registerer
	Log      *slog.Logger
}

// Role is a running gateway.
type Role struct {
	cfg     config.Config
	deps    Deps
	id      string
	address string
	gateway *gateway.Gateway
	list    *proxylist.File // may be nil
	ended   chan struct{}
	state   atomic.Pointer[statestore.Store] // nil before RestoreState, and without gateway.stateDir
	budgets budgetNames
	status  status.Reporter
	links   openLinks

	mu       sync.Mutex
	settings liveSettings
	content  fileContent // as the gateway has it
}

// New starts a gateway. It takes the settings that apply while running from live, and the others from cfg.
func New(ctx context.Context, cfg, live config.Config, deps Deps) (*Role, error) {
	secret := peerlist.NewSecret()
	options, err := fixedOptions(cfg, deps, secret) //nolint:contextcheck // reads local files
	if err != nil {
		return nil, lifecycle.Usage(err)
	}
	names := budgetNames{cfg: cfg, tokens: deps.Tokens, providers: deps.Providers}
	watch := newBudgetWatch(names, options.Ledger, deps)
	if err := watch.checkAtStart(live.Gateway.Budgets); err != nil {
		return nil, lifecycle.Usage(err)
	}
	live.Roles = cfg.Roles
	settings, err := liveSettings{}.next(live, opener{log: deps.Log, atStart: true, memory: deps.Files.Fallback()})
	if err != nil {
		return nil, lifecycle.Usage(err)
	}
	content := settings.content()
	options.Settings = settings.forGateway(content)
	if dir := cfg.Gateway.StateDir; dir != "" {
		if err := statestore.Prepare(dir); err != nil {
			return nil, lifecycle.Usage(fmt.Errorf("gateway.stateDir: %w", err))
		}
	}
	l, err := deps.Life.ListenGateway(ctx, cfg.Gateway.Listen)
	if err != nil {
		return nil, err
	}
	if deps.Tokens == nil {
		l = onlyOwner(l, options.TLS, deps.Log)
	}
	r := &Role{
		budgets:  names,
		settings: settings,
		content:  content,
		cfg:      cfg,
		deps:     deps,
		id:       secret.ShortID(),
		address:  l.Addr().String(),
		gateway:  gateway.New(options),
		list:     options.List,
		ended:    make(chan struct{}),
	}
	watch.review(ctx) // before the first request, which may be that of a renamed token
	deps.Problems.Add(r)
	deps.Files.Add(watch)
	deps.Files.AddGroup(func() []reload.File { return r.currentSettings().files() })
	r.serve(ctx, l, options.Peers)
	deps.Life.AnswerExitChecks(ctx, r.gateway.CheckExits)

	deps.Life.Go(ctx, lifecycle.UntilExit, func(ctx context.Context) {
		timing.Every(ctx, reload.Interval, func() { r.applyFiles(ctx) })
	})
	deps.Life.Go(ctx, lifecycle.UntilExit, watch.run)
	if r.list != nil {
		deps.Files.Add(followedList{list: r.list, path: cfg.Gateway.UpstreamsFile})
		deps.Life.Go(ctx, lifecycle.UntilExit, r.announceList)
	}
	if deps.Fleet != nil {
		// Its last call comes after the gateway has drained, and before the connection to Temporal closes.
		deps.Life.Go(ctx, lifecycle.UntilExit, func(ctx context.Context) {
			usagesync.Run(ctx, deps.Fleet, options.Ledger, deps.Log)
		})
	}
	deps.Log.Info("the gateway is listening", slog.String("address", r.address),
		slog.Int("maxSites", options.Limits.MaxSites),
		slog.Int("maxConnections", options.Limits.MaxConnections), slog.Int("maxSessions", options.Limits.MaxSessions))
	return r, nil
}

func (r *Role) serve(ctx context.Context, l net.Listener, peers *peering.Group) {
	routes := server.NewReportHandler(r.deps.View.Bans, r.Routes()) //nolint:contextcheck // uses the request's
	r.status = routes.(status.Reporter)                             //nolint:forcetypeassert // it always is one
	life := r.deps.Life
	life.LingerFor(r)
	life.ServeClients(ctx, "gateway", lifecycle.UntilExit, func(ctx context.Context) error {
		err := r.gateway.Run(ctx, l, peers.Handler(routes))
		close(r.ended)
		if life.IsReplaced() {
			// A replaced gateway ends before the worker does. Returning now would be reported as a failure.
			<-ctx.Done()
		}
		return err
	})
}

// Address returns the bound host:port.
func (r *Role) Address() string { return r.address }

// Ready reports whether the gateway accepts clients and knows its upstreams.
func (r *Role) Ready() bool { return r.gateway.Ready() }

// Reporter returns the source of the status that the gateway's port serves.
func (r *Role) Reporter() status.Reporter { return r.status }

// Busy reports whether a request has arrived lately, or a long response is under way.
func (r *Role) Busy() bool { return r.gateway.Busy() }

// HandOver implements lifecycle.Lingering.
func (r *Role) HandOver() <-chan struct{} {
	r.gateway.HandOver()
	if state := r.state.Load(); state != nil {
		state.Release()
	}
	return r.ended
}

// Routes returns Deps.Routes, with what the gateway adds to the API.
func (r *Role) Routes() server.Options {
	options := r.deps.Routes
	options.List = r.list
	options.Sessions = r.gateway.SessionExit
	options.Signs = r.gateway.Signs
	options.Runs = r.links.runs
	options.Statistics = savingGateway{Gateway: r.gateway, saveState: r.saveState}
	options.GatewayAddress = gatewayName(r.address)
	options.GatewayID = r.id
	options.GatewayPeers = r.cfg.Gateway.Peers
	return options
}
