package worker

import (
	"context"
	"io"
	"log/slog"
	"os"
	"slices"
	"time"

	"go.temporal.io/sdk/contrib/envconfig"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/heaplimit"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/temporalrole"
)

// Options are the dependencies of Run.
type Options struct {
	Log io.Writer // required
	// Factories has one entry for each type that the providers file may name.
	Factories []registry.Factory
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
	// Live, if set, replaces those settings of Version that apply while running.
	Live *config.Version
	// Failed is set if Version is the last good one.
	Failed config.FailedStart
	// Supervisor is nil unless "egressfleet up" or "dev" has started the process.
	Supervisor *supervision.Supervisor
}

// Addresses are the bound host:port addresses. Those of disabled roles are empty.
type Addresses struct{ API, Gateway, Metrics, Echo string }

// Run runs the configured roles until a part fails or ctx is done, which is not an error.
// It fails readiness, drains the API and the gateway, lets activities finish, and then closes
// connections and providers.
//
// Ports, files and providers come first, so that local errors surface before the wait for Temporal.
func Run(ctx context.Context, cfg config.Config, opts Options) error {
	log := telemetry.NewLogger(opts.Log, cfg.Log.Level, cfg.Log.Format == config.FormatJSON)
	life := lifecycle.New(log, opts.Supervisor)
	for _, warning := range cfg.Warnings {
		life.Notify(ctx, slog.LevelWarn, warning)
	}

	return life.Run(ctx, func(ctx context.Context) error {
		b, err := openBase(ctx, cfg, opts, life, log)
		if err != nil {
			return err
		}
		s, err := openShared(ctx, cfg, opts, b)
		if err != nil {
			return err
		}
		r, err := newRoles(ctx, cfg, opts, s)
		if err != nil {
			return err
		}

		life.ReadyWhen(readiness(cfg, s, r))
		if err := start(ctx, s, r); err != nil {
			return err
		}

		life.MarkUp()
		logStartup(cfg, s, r.addresses)
		if opts.Up != nil {
			opts.Up(r.addresses)
		}
		return nil
	})
}

// start takes the roles through the steps that wait for Temporal or for a predecessor.
//
// The API and the gateway are served during the wait for Temporal, so that a supervisor does not mistake an outage for
// a dead process. Their calls to Temporal fail until the connection is opened, which must follow every check of the
// namespace and precede the workers. A standby serves only after those checks, because its predecessor does so
// meanwhile.
func start(ctx context.Context, s shared, r roles) error {
	isStandby := s.life.Instructions().Standby
	if !isStandby {
		if err := beginServing(ctx, s, r); err != nil {
			return err
		}
	}

	if s.temporal != nil {
		s.life.Tell(supervision.Message{Kind: supervision.Waiting, Text: "Temporal"})
		if err := s.temporal.Await(ctx); err != nil {
			return err
		}
	}
	for _, w := range r.workers {
		if err := s.temporal.Prepare(ctx, w.Prepare); err != nil {
			return err
		}
	}

	if isStandby {
		if err := takeOver(ctx, s, r); err != nil {
			return err
		}
	}

	if s.temporal != nil {
		s.temporal.Open()
	}
	if s.view != nil {
		// In this place, the view outlives its readers, and flushes its reports before the connection closes.
		s.view.Start(ctx, s.life, r.watchView)
	}
	for _, w := range r.workers {
		if err := w.Start(ctx); err != nil {
			return err
		}
	}
	if r.api != nil {
		r.api.WatchTemporal(ctx)
	}
	return nil
}

// takeOver makes a standby serve, once its predecessor has stopped accepting.
func takeOver(ctx context.Context, s shared, r roles) error {
	if r.gateway != nil && s.life.Instructions().AwaitList {
		s.life.Tell(supervision.Message{Kind: supervision.Waiting, Text: "its list of upstreams, as the old worker has one"})
		if err := r.gateway.AwaitList(ctx); err != nil {
			return err
		}
	}
	if err := s.life.AwaitHandOver(ctx); err != nil {
		return err
	}
	return beginServing(ctx, s, r)
}

func beginServing(ctx context.Context, s shared, r roles) error {
	if r.gateway != nil {
		if err := r.gateway.RestoreState(ctx); err != nil {
			return err
		}
		r.gateway.ListenForRuns(ctx)
	}
	s.files.Start(ctx)
	s.life.BeginServing()
	s.life.Tell(supervision.Message{Kind: supervision.Faults, Report: supervision.Report{Problems: s.files.Problems()}})
	reportStatus(ctx, s, r)
	return nil
}

// readiness returns a function that reports whether every role can do its job.
func readiness(cfg config.Config, s shared, r roles) func() bool {
	switch {
	case r.gateway == nil:
		return s.life.IsUp
	case slices.Equal(cfg.Roles, []config.Role{config.RoleGateway}): // a restored view needs no Temporal
		return r.gateway.Ready
	default:
		return func() bool { return s.life.IsUp() && r.gateway.Ready() && s.view.Fleet.Loaded() }
	}
}

func logStartup(cfg config.Config, s shared, addresses Addresses) {
	var names []string
	if s.providers != nil {
		names = s.providers.Names()
	}
	limits := temporalrole.CapacityOf(cfg)
	s.log.Info("egressfleet is up", slog.String("version", telemetry.Version()),
		slog.String("installation", cfg.Installation), slog.String("roles", cfg.RoleNames()),
		slog.Any("providers", names), slog.String("api", addresses.API),
		slog.String("metrics", addresses.Metrics), slog.String("echo", addresses.Echo),
		slog.String("gateway", addresses.Gateway),
		slog.Int64("memoryLimit", heaplimit.Current()), slog.Int("workflowsKept", limits.Workflows),
		slog.Int("workflowTasks", limits.Tasks), slog.Int("activities", limits.Activities), slog.Int("pid", os.Getpid()))
}
