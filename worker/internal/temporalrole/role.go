package temporalrole

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/activities/secrets"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/problems"
	"github.com/egressfleet/egressfleet/worker/internal/providerset"
	"github.com/egressfleet/egressfleet/worker/internal/temporalconn"
	"github.com/egressfleet/egressfleet/workflows"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	// workerStopTimeout lets running activities finish. The SDK default of 0 abandons them.
	workerStopTimeout = time.Minute
	// maxPollers limits concurrent polls per task type. With the SDK default of 2, round-trip
	// time limits throughput.
	maxPollers = 16
)

// Deps are the dependencies of a Role.
type Deps struct {
	Life      *lifecycle.Process
	Temporal  *temporalconn.Conn
	Providers *providerset.Set
	Upkeep    *Upkeep // the observer of Providers
	Targets   Targets
	Echo      probe.Target // zero unless this process runs the echo server
	Problems  *problems.List
	Metrics   prometheus.Registerer
	Log       *slog.Logger
}

// Role is the role "worker".
type Role struct {
	Deps
	cfg        config.Config
	fleet      *fleet.Client
	capacity   Capacity
	attributes *fleet.AttributeKeeper

	noTargetWarning sync.Once
}

// New returns a Role that keeps the firewalls from now on, because the gateway needs them even without Temporal.
func New(ctx context.Context, cfg config.Config, deps Deps) *Role {
	deps.Upkeep.fleet.Store(deps.Temporal.Fleet)
	deps.Life.Go(ctx, lifecycle.UntilHandOver, func(ctx context.Context) {
		deps.Upkeep.firewalls.Run(ctx, deps.Providers)
	})
	return &Role{
		Deps: deps, cfg: cfg, fleet: deps.Temporal.Fleet, capacity: CapacityOf(cfg),
		attributes: fleet.NewAttributeKeeper(deps.Temporal.Fleet, deps.Temporal.Namespace(), deps.Log),
	}
}

// Prepare creates the search attributes, the installation record and the schedules
// before any workflow needs them.
func (r *Role) Prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, temporalconn.StepTimeout)
	defer cancel()
	if err := r.attributes.Register(ctx); err != nil {
		return err
	}
	if err := r.fleet.EnsureInstallation(ctx); err != nil {
		return err
	}
	return ensureSchedules(ctx, r.Life, r.Log, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, temporalconn.StepTimeout)
		defer cancel()
		return r.fleet.EnsureSchedules(ctx, configuredSchedules(r.cfg.Intervals)...)
	})
}

// Start takes tasks. It waits for a Temporal that has gone away since Prepare.
func (r *Role) Start(ctx context.Context) error {
	worker.SetStickyWorkflowCacheSize(r.capacity.Workflows)
	instances := &instance.Activities{
		Lookup: r.Providers.Lookup, Installation: r.cfg.Installation, SecretsDir: r.cfg.SecretsDir,
		LoginsDir: secrets.HistoryIn(r.Life.Instructions().StateDir()),
		Getenv:    os.Getenv, HasProbeTarget: func(provider string) bool { return !r.probeTarget(provider).IsZero() },
	}
	sweeps := r.sweepActivities(instances) // only once, because it registers their metrics
	r.recallLastCheck(ctx)
	r.Providers.RetryLoad(providers.WithLogger(ctx, r.Log))
	if slices.ContainsFunc(r.Providers.Names(), func(name string) bool { return !r.isLocal(name) }) {
		r.warnIfNoTarget()
	}

	err := r.Temporal.Retry(ctx, func(ctx context.Context) error {
		w := worker.New(r.Temporal.Client, proxy.TaskQueue, r.workerOptions(ctx))
		workflows.Register(w, proxy.DefaultTiming().WithSteadyPoll(r.cfg.SteadyPoll))
		activities.Register(w, instances, sweeps...)
		if err := w.Start(); err != nil {
			return fmt.Errorf("worker: %w", err)
		}
		r.Life.OnStop(lifecycle.UntilHandOver, stopOf(w))
		return nil
	})
	if err != nil {
		return err
	}

	r.Life.Go(ctx, lifecycle.UntilHandOver, r.releaseBlocked)
	r.Life.Go(ctx, lifecycle.UntilHandOver, r.fillRoom)
	r.Life.Go(providers.WithLogger(ctx, r.Log), lifecycle.UntilHandOver, r.Providers.Track)
	r.Life.Go(ctx, lifecycle.UntilHandOver, r.reprobeAfterFirewallUpdates)
	r.Life.Go(ctx, lifecycle.UntilHandOver, r.announceFights)
	r.Life.Go(ctx, lifecycle.UntilHandOver, r.keepRecords)
	r.Life.Go(ctx, lifecycle.UntilHandOver, r.keepSearchAttributes)
	r.Life.Go(ctx, lifecycle.UntilHandOver, r.clearEndedPools)
	r.Life.Go(ctx, lifecycle.UntilHandOver, func(ctx context.Context) {
		keepSchedules(ctx, r.fleet.Manager, r.Log, configuredSchedules(r.cfg.Intervals)...)
	})
	r.Life.Go(ctx, lifecycle.UntilExit, r.renewPools)
	return nil
}

func stopOf(w worker.Worker) func() error {
	return func() error {
		w.Stop()
		return nil
	}
}

func (r *Role) workerOptions(ctx context.Context) worker.Options {
	return worker.Options{
		WorkerStopTimeout:                      workerStopTimeout,
		MaxConcurrentActivityExecutionSize:     r.capacity.Activities,
		MaxConcurrentWorkflowTaskExecutionSize: r.capacity.Tasks,
		WorkflowTaskPollerBehavior:             autoscalingPollers(),
		ActivityTaskPollerBehavior:             autoscalingPollers(),
		BackgroundActivityContext:              providers.WithLogger(context.WithoutCancel(ctx), r.Log),
		OnFatalError:                           func(err error) { r.Life.Fail("worker", err) },
		Interceptors:                           r.Temporal.Interceptors,
		DeploymentOptions:                      deploymentOptions(r.cfg.Deployment),
	}
}

// deploymentOptions selects auto-upgrade versioning. Proxies outlive worker versions, so a
// pinned workflow would stall once its version is retired.
func deploymentOptions(d config.Deployment) worker.DeploymentOptions {
	if d.Name == "" {
		return worker.DeploymentOptions{}
	}
	return worker.DeploymentOptions{
		UseVersioning:             true,
		Version:                   worker.WorkerDeploymentVersion{DeploymentName: d.Name, BuildID: d.BuildID},
		DefaultVersioningBehavior: workflow.VersioningBehaviorAutoUpgrade,
	}
}

func autoscalingPollers() worker.PollerBehavior {
	return worker.NewPollerBehaviorAutoscaling(worker.PollerBehaviorAutoscalingOptions{
		MaximumNumberOfPollers: maxPollers,
	})
}
