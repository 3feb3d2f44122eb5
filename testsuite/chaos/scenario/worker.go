package scenario

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace/noop"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/decorators"
	"github.com/egressfleet/egressfleet/testsuite/harness/inprocess"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Worker describes a worker with the production workflows.
type Worker struct {
	Providers map[string]providers.Provider // by name; Start adds the production decorators
	Timing    proxy.Timing
	Options   worker.Options
	// Logger receives the provider's log. Nil discards it, since injected faults are expected.
	Logger *slog.Logger
	// ExtraActivities optionally returns activities to register besides the instance activities.
	ExtraActivities func(*instance.Activities) []any
}

// Start runs the worker in this process until stop is called.
func (w Worker) Start(ctx context.Context, temporal client.Client) (stop func(), err error) {
	tracer, metrics := noop.NewTracerProvider().Tracer(""), decorators.NewMetrics(prometheus.NewRegistry())
	decorated := map[string]providers.Provider{}
	for name, provider := range w.Providers {
		decorated[name] = decorators.Stack(provider, name, tracer, metrics)
	}
	instances := &instance.Activities{Lookup: inprocess.Lookup(decorated), Installation: Installation}
	var extra []any
	if w.ExtraActivities != nil {
		extra = w.ExtraActivities(instances)
	}
	return inprocess.Worker{
		Timing: w.Timing, Options: w.Options, Instances: instances, Activities: extra, Logger: w.Logger,
	}.Start(ctx, temporal)
}

// FastTiming returns the production timing with waits shortened to seconds. The workflow's
// constants, such as the pause before it trusts a NotFound, are unaffected.
func FastTiming(steadyPoll time.Duration) proxy.Timing {
	t := proxy.DefaultTiming().WithSteadyPoll(steadyPoll)
	t.Busy = proxy.PollSchedule{Poll: time.Second, Max: time.Second, Lease: 10 * time.Second}
	t.Retry = proxy.PollSchedule{Poll: time.Second, Max: 4 * time.Second, Lease: time.Minute}
	t.Quota = proxy.PollSchedule{Poll: 3 * time.Second, Max: 3 * time.Second, Lease: time.Minute}
	t.Blocked = proxy.PollSchedule{Poll: 5 * time.Second, Max: 5 * time.Second, Lease: time.Minute}
	t.Recreate = proxy.PollSchedule{Poll: 5 * time.Second, Max: 5 * time.Second}
	t.Create = activities.Limits{Attempt: 5 * time.Second, Total: 40 * time.Second}
	t.Call = activities.Limits{Attempt: 5 * time.Second, Total: 30 * time.Second}
	t.Watch = activities.Limits{Attempt: 5 * time.Second, Total: 5 * time.Second}
	t.TolerateErrorsFor = 2 * time.Second
	return t
}
