package worker

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"time"

	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/server"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	// workerStopTimeout lets running activities finish. The SDK default of 0 abandons them.
	workerStopTimeout = time.Minute
	// maxPollers limits concurrent polls per task type. With the SDK default of 2, round-trip
	// time limits throughput.
	maxPollers = 16
	// prepareTimeout bounds the Temporal calls of a startup step.
	prepareTimeout = 30 * time.Second
)

// prepareNamespace creates the search attributes, the installation record and the schedules
// before any workflow needs them.
func (p *process) prepareNamespace(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	if err := p.fleet.EnsureSearchAttributes(ctx, p.cfg.Temporal.Namespace); err != nil {
		return err
	}
	if err := p.fleet.EnsureInstallation(ctx); err != nil {
		return err
	}
	return p.ensureSchedules(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
		defer cancel()
		return p.fleet.EnsureSchedules(ctx, configuredSchedules(p.cfg.Intervals)...)
	})
}

// readKeys loads the optional payload encryption keys.
func (p *process) readKeys(context.Context) (err error) {
	p.keys, err = codec.Open(codec.Options{Dir: p.cfg.Codec.Keys, Current: p.cfg.Codec.Current, Logger: p.log})
	if err != nil {
		return usageError{err}
	}
	return nil
}

// codecEndpoint returns the codec server for Temporal's Web UI and CLI, or nil if no tokens are
// configured.
func (p *process) codecEndpoint() (http.Handler, error) {
	if p.cfg.Codec.TokensFile == "" {
		return nil, nil // the endpoint is optional
	}
	endpoint, err := p.keys.Endpoint(codec.EndpointOptions{
		TokensFile: p.cfg.Codec.TokensFile, Origins: p.cfg.Codec.Origins, Logger: p.log,
	})
	if err != nil {
		return nil, usageError{err}
	}
	return endpoint, nil
}

// startWorker waits for a Temporal that has gone away since the checks of its namespace.
func (p *process) startWorker(ctx context.Context) error {
	worker.SetStickyWorkflowCacheSize(p.capacity().workflows)
	return p.retryStep(ctx, p.tryStartWorker)
}

func (p *process) tryStartWorker(ctx context.Context) error {
	limits := p.capacity()
	w := worker.New(p.temporal, proxy.TaskQueue, worker.Options{
		WorkerStopTimeout:                      workerStopTimeout,
		MaxConcurrentActivityExecutionSize:     limits.activities,
		MaxConcurrentWorkflowTaskExecutionSize: limits.tasks,
		WorkflowTaskPollerBehavior:             autoscalingPollers(),
		ActivityTaskPollerBehavior:             autoscalingPollers(),
		BackgroundActivityContext:              providers.WithLogger(context.WithoutCancel(ctx), p.log),
		OnFatalError:                           func(err error) { p.fail("worker", err) },
		Interceptors:                           p.interceptors,
		DeploymentOptions:                      deploymentOptions(p.cfg.Deployment),
	})
	workflows.Register(w, proxy.DefaultTiming().WithSteadyPoll(p.cfg.SteadyPoll))
	instances := &instance.Activities{
		Lookup: p.providers.Lookup, Installation: p.cfg.Installation, SecretsDir: p.cfg.SecretsDir,
		Getenv: os.Getenv, HasProbeTarget: func(provider string) bool { return !p.probeTarget(provider).IsZero() },
	}
	activities.Register(w, instances, p.sweepActivities(instances)...)
	if err := w.Start(); err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	p.onStop(p.untilReplaced(func() error { w.Stop(); return nil }))
	return nil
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

func (p *process) listenAPI(ctx context.Context) (err error) {
	p.api, err = p.listen(ctx, p.cfg.API.Listen, "the API", config.EnvAPIPort)
	if err != nil {
		return err
	}
	p.addresses.API = p.api.Addr().String()
	p.onStop(func() error { _ = p.api.Close(); return nil }) // already closed if the server ran
	return nil
}

// serveAPI starts the API. Until the startup gate opens, /healthz succeeds and fleet requests return
// 503.
func (p *process) serveAPI(ctx context.Context) error {
	endpoint, err := p.codecEndpoint()
	if err != nil {
		return err
	}
	options := p.serverOptions()
	options.Codec = endpoint
	if err := p.addPageOptions(&options); err != nil {
		return err
	}
	if options.TLS, err = p.serverTLS(p.cfg.API.TLS, "api.tls"); err != nil {
		return usageError{err}
	}
	p.registry.MustRegister(p.view)   // only this role exports the fleet's gauges
	s := server.New(p.fleet, options) //nolint:contextcheck // handlers use the request context
	p.watchers = append(p.watchers, s.Watched)
	stop := p.background(ctx, "API", func(ctx context.Context) error { return s.Run(ctx, p.api) })
	p.drains = append(p.drains, p.untilReplaced(stop))
	return nil
}

// serverOptions returns the options common to the API and the gateway's own routes.
func (p *process) serverOptions() server.Options {
	options := server.Options{
		Logger: p.log, Traces: p.traces.Requests(), View: p.view, PoolUse: p.poolUse, List: p.upstreams,
		Providers: p.providerList, GatewayPeers: p.cfg.Gateway.Peers, GatewayCertificateFile: p.cfg.Gateway.TLS.Certificate,
		Process: p.problems,
	}
	if p.tokens != nil {
		options.Keys = p.tokens
	}
	if p.cfg.HasRole(config.RoleGateway) {
		options.Sessions = p.sessionExit
		options.Signs = p.signs
		options.Statistics = gatewayStatistics{&p.gateway, p.saveState}
		options.GatewayAddress = p.gatewayName()
		options.GatewayID = p.gatewayID
	}
	if p.fleet != nil {
		options.LastChecks = p.fleet.LastChecks
	}
	return options
}

// readTokens loads the optional tokens of the API and the gateway.
func (p *process) readTokens(context.Context) (err error) {
	if p.cfg.API.TokensFile == "" {
		return nil
	}
	if p.tokens, err = access.Open(p.cfg.API.TokensFile, p.fileLog(), nil); err != nil {
		return usageError{err}
	}
	return nil
}
