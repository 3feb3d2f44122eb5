package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/contrib/envconfig"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/log"
	"google.golang.org/grpc"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/internal/base/localhost"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/internal/fleet/fleetview"
	"github.com/egressfleet/egressfleet/internal/fleet/pooluse"
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/gateway/statestore"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/internal/telemetry/tracing"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/firewall"
)

// Options are the dependencies of Run.
type Options struct {
	Log io.Writer // required
	// Environment supplies the TEMPORAL_* variables. Nil means the process environment.
	Environment envconfig.EnvLookup
	// DialTimeout is how long to wait for Temporal, and then again for its namespace. The
	// default is one minute. With the gateway role, the wait for Temporal has no limit.
	DialTimeout time.Duration
	// Up, if set, is called when startup is complete.
	Up func(Addresses)
	// Sources and Version are where the configuration comes from. If they name a file, its edits are followed.
	Sources config.Sources
	Version config.Version
	// Supervisor is nil unless "egressfleet up" or "dev" has started the process.
	Supervisor *supervision.Supervisor
}

// Addresses are the bound host:port addresses. Those of disabled roles are empty.
type Addresses struct{ API, Gateway, Metrics, Echo string }

// Run runs the configured roles until a component fails or ctx is done, which is not an error.
// It fails readiness, drains the API and the gateway, lets activities finish, and then closes
// connections and providers.
func Run(ctx context.Context, cfg config.Config, opts Options) (err error) {
	p := &process{
		cfg: cfg, opts: opts, initial: opts.Version, registry: telemetry.NewRegistry(), failed: make(chan error, 1),
		log:     telemetry.NewLogger(opts.Log, cfg.Log.Level, cfg.Log.Format == config.FormatJSON),
		serving: make(chan struct{}), gatewayEnded: make(chan struct{}), mayServe: make(chan struct{}),
		gatewayID: newGatewayID(),
	}
	for _, warning := range cfg.Warnings {
		p.log.Warn(warning)
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	untilReplaced, stopFollowing := p.followSupervisor(ctx)
	defer stopFollowing()
	err = p.run(untilReplaced)
	if err == nil && errors.Is(context.Cause(untilReplaced), errReplaced) {
		err = p.handOver(ctx)
	}
	if err == nil {
		p.log.Info("stopping")
	}
	return err
}

// run starts the components, and returns when one fails or ctx is done.
func (p *process) run(ctx context.Context) error {
	for _, step := range p.steps() {
		if err := step(ctx); err != nil {
			if ctx.Err() != nil {
				return nil // interrupted during startup
			}
			return err
		}
	}
	p.up.Store(true)
	p.logStartup()
	p.tell(supervision.Message{Kind: supervision.Ready})
	select {
	case <-ctx.Done():
		return nil
	case err := <-p.failed:
		return err
	}
}

// process holds the components started so far.
type process struct {
	cfg      config.Config
	opts     Options
	log      *slog.Logger
	registry *prometheus.Registry
	failed   chan error // receives the first component failure
	stops    []func() error
	drains   []func() error // stop the API and the gateway; they run concurrently, before stops

	traces       *tracing.Traces // nil if tracing is disabled
	interceptors []interceptor.WorkerInterceptor

	server         config.Server // how to reach Temporal
	gate           startupGate
	temporal       client.Client
	fleet          *fleet.Client
	keys           *codec.Ring
	target         probe.Target   // parsed health.target
	fallbackTarget probe.Target   // parsed health.fallbackTarget
	providers      *registry.Live // nil if no providers file is loaded
	releaser       *releaser
	firewalls      *firewall.Keeper // runs only in the worker role
	api            net.Listener
	echo           *echo.Server // nil without the api role
	addresses      Addresses
	up             atomic.Bool // startup is complete
	stopping       atomic.Bool

	serving      chan struct{} // closed once connections may be accepted
	mayServe     chan struct{} // closed when the supervisor lets a standby take over
	gatewayEnded chan struct{}
	inherited    []*gatedListener
	handOvers    []func() error // stop what a successor takes over at once; see untilReplaced
	replaced     atomic.Bool

	// The api and gateway roles share these.
	view         *fleetview.View   // nil without Temporal
	poolUse      *pooluse.Reporter // nil without Temporal
	watchers     []func() bool     // see viewWatched; complete before runView
	bans         *feedback.Box
	tokens       *access.File    // nil disables authentication
	upstreams    *proxylist.File // may be nil
	gateway      atomic.Pointer[gateway.Gateway]
	gatewayID    string
	ledger       *budget.Ledger    // nil without the gateway role
	state        *statestore.Store // nil without gateway.stateDir
	gatewayFiles gatewayFiles
	identityKeys identityKeys
	sources      problemSources
	initial      config.Version // the gateway's first live settings come from it
}

// steps returns the startup sequence. Ports and providers come first, so that local errors
// surface before the wait for Temporal. The API and the gateway are served during that wait, so
// that a supervisor does not mistake a Temporal outage for a dead process. Their calls to Temporal
// fail until the gate opens, which must follow every check of the namespace and precede the workers.
// A standby serves only after those checks, because its predecessor does so meanwhile.
func (p *process) steps() []func(context.Context) error {
	type step = func(context.Context) error
	steps := []step{p.openTraces, p.serveMetrics, p.readKeys}
	add := func(wanted bool, more ...step) {
		if wanted {
			steps = append(steps, more...)
		}
	}
	has := p.cfg.HasRole
	needsView, needsTemporal := has(config.RoleAPI) || has(config.RoleGateway), !p.cfg.Standalone()
	add(has(config.RoleAPI), p.listenAPI, p.listenEcho)
	add(has(config.RoleWorker) || has(config.RoleGateway), p.parseProbeTarget)
	steps = append(steps, p.loadProviders)
	add(has(config.RoleWorker), p.keepFirewalls)
	add(has(config.RoleAPI) || has(config.RoleGateway), p.readTokens)
	add(needsTemporal, p.openClient)
	add(needsView, p.openView)
	add(has(config.RoleGateway), p.readUpstreams, p.openLedger, p.serveGateway, p.announceList)
	add(has(config.RoleGateway) && needsTemporal, p.syncUsage)
	add(has(config.RoleAPI), p.serveAPI)
	add(p.opts.Sources.File != "" || has(config.RoleGateway), p.followSettings)
	add(!p.isStandby(), p.beginServing)
	add(needsTemporal, p.awaitTemporal)
	add(has(config.RoleWorker), p.inNamespace(p.prepareNamespace))
	add(has(config.RoleOutside), p.inNamespace(p.prepareOutside))
	add(p.isStandby(), p.awaitHandOver, p.beginServing)
	add(needsTemporal, p.gate.open)
	add(needsView, p.runView)
	add(has(config.RoleWorker), p.startWorker, p.openReleaser, p.renewPools)
	add(has(config.RoleOutside), p.startOutside)
	add(has(config.RoleAPI), p.watchSchedules)
	return steps
}

// ready reports whether every role can do its job.
func (p *process) ready() bool {
	g := p.gateway.Load()
	switch {
	case p.stopping.Load():
		return false
	case slices.Equal(p.cfg.Roles, []config.Role{config.RoleGateway}): // a restored view needs no Temporal
		return g != nil && g.Ready()
	case g == nil:
		return p.up.Load()
	default:
		return p.up.Load() && g.Ready() && p.view.Loaded()
	}
}

// onStop registers a cleanup. Cleanups run in reverse order.
func (p *process) onStop(f func() error) { p.stops = append(p.stops, f) }

func (p *process) stop() error {
	p.stopping.Store(true)
	errs := make([]error, len(p.drains))
	var wg sync.WaitGroup
	for i, drain := range p.drains {
		wg.Go(func() { errs[i] = drain() })
	}
	wg.Wait()
	for i := len(p.stops) - 1; i >= 0; i-- {
		errs = append(errs, p.stops[i]())
	}
	return errors.Join(errs...)
}

// fail makes Run return err. Only the first failure is reported.
func (p *process) fail(name string, err error) {
	select {
	case p.failed <- fmt.Errorf("%s: %w", name, err):
	default:
	}
}

// background runs serve in a goroutine. stop cancels it and waits for it to return.
func (p *process) background(
	ctx context.Context, name string, serve func(context.Context) error,
) (stop func() error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() {
		err := serve(ctx)
		if ctx.Err() == nil {
			p.fail(name, errors.Join(errors.New("stopped unexpectedly"), err))
			err = nil // already reported
		}
		done <- err
	}()
	return func() error {
		cancel()
		if err := <-done; err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
}

func (p *process) serveMetrics(ctx context.Context) error {
	l, err := p.listen(ctx, p.cfg.Metrics, "metrics", config.EnvMetricsPort)
	if err != nil {
		return err
	}
	p.addresses.Metrics = l.Addr().String()
	handler := telemetry.MetricsHandler(p.registry, p.ready, p.log)
	// A supervised worker may share its machine with a browser. Others may be behind a proxy that passes on a name.
	if p.opts.Supervisor != nil && p.cfg.Metrics.IsLoopback() {
		handler = localhost.Guard(handler)
	}
	p.onStop(p.untilReplaced(p.background(ctx, "metrics", func(ctx context.Context) error {
		return telemetry.ServeMetrics(ctx, l, handler, p.log)
	})))
	return nil
}

// openClient creates the Temporal client, which connects on the first call that passes the gate.
func (p *process) openClient(context.Context) (err error) {
	if p.server, err = p.cfg.Temporal.Server(p.opts.Environment, p.log); err != nil {
		return err
	}
	options := &p.server.Options
	options.Logger = log.NewStructuredLogger(p.log)
	// Requests are small, and each active compressor costs 0.8 MiB.
	options.ConnectionOptions.GrpcCompression = &client.GrpcCompressionNone{}
	options.ConnectionOptions.DialOptions = append(options.ConnectionOptions.DialOptions,
		grpc.WithChainUnaryInterceptor(p.gate.intercept))
	p.keys.Secure(options)
	if err := errors.Join(p.addTracing(options), p.addMetrics(options)); err != nil {
		return err
	}
	if p.temporal, err = client.NewLazyClient(*options); err != nil {
		return fmt.Errorf("temporal at %s (%s): %w", options.HostPort, p.server.From, err)
	}
	p.onStop(func() error { p.temporal.Close(); return nil })
	p.cfg.Temporal.Namespace = options.Namespace
	p.fleet = fleet.New(p.temporal, p.cfg.Installation, fleet.WithDataConverter(options.DataConverter))
	return nil
}

// awaitTemporal waits until Temporal accepts a connection. It does not try p.temporal's own, because
// gRPC would then back off, and could notice Temporal's arrival many seconds late.
func (p *process) awaitTemporal(ctx context.Context) error {
	timeout := p.dialTimeout()
	if p.cfg.HasRole(config.RoleGateway) {
		timeout = math.MaxInt64 // exiting would cut the tunnels
	}
	p.tell(supervision.Message{Kind: supervision.Waiting, Text: "Temporal"})
	trial, err := dial(asStartupCall(ctx), p.server, timeout, p.log)
	if err != nil {
		return err
	}
	trial.Close()
	p.log.Info("connected to Temporal", slog.String("address", p.server.Options.HostPort),
		slog.String("namespace", p.server.Options.Namespace), slog.String("source", p.server.From))
	return nil
}

func (p *process) dialTimeout() time.Duration { return cmp.Or(p.opts.DialTimeout, defaultDialTimeout) }

func (p *process) logStartup() {
	var names []string
	if p.providers != nil {
		names = p.providers.Names()
	}
	limits := p.capacity()
	p.log.Info("egressfleet is up", slog.String("version", telemetry.Version()),
		slog.String("installation", p.cfg.Installation), slog.String("roles", p.cfg.RoleNames()),
		slog.Any("providers", names), slog.String("api", p.addresses.API),
		slog.String("metrics", p.addresses.Metrics), slog.String("echo", p.addresses.Echo),
		slog.String("gateway", p.addresses.Gateway),
		slog.Int64("memoryLimit", currentHeapLimit()), slog.Int("workflowsKept", limits.workflows),
		slog.Int("workflowTasks", limits.tasks), slog.Int("activities", limits.activities), slog.Int("pid", os.Getpid()))
	if p.opts.Up != nil {
		p.opts.Up(p.addresses)
	}
}
