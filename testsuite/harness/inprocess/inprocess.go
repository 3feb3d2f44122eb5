// Package inprocess runs the production workflows and activities in the calling process, on a real Temporal server.
// It is for suites that need a provider in memory or other timing. All others run the real programs; see fleettest.
package inprocess

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Worker describes a worker.
type Worker struct {
	Queue      string // empty for the production queue
	Timing     proxy.Timing
	Options    worker.Options
	Instances  *instance.Activities
	Activities []any        // besides Instances, as the SDK registers them
	Logger     *slog.Logger // of the providers; nil discards their log
}

// Start runs the worker until stop is called. Further calls of stop do nothing.
func (w Worker) Start(ctx context.Context, temporal client.Client) (stop func(), err error) {
	w.Options.DeadlockDetectionTimeout = time.Minute // a busy machine exceeds the SDK's one second
	logger := cmp.Or(w.Logger, slog.New(slog.DiscardHandler))
	w.Options.BackgroundActivityContext = providers.WithLogger(context.WithoutCancel(ctx), logger)

	sdkWorker := worker.New(temporal, cmp.Or(w.Queue, proxy.TaskQueue), w.Options)
	workflows.Register(sdkWorker, w.Timing)
	activities.Register(sdkWorker, w.Instances, w.Activities...)
	return sync.OnceFunc(sdkWorker.Stop), sdkWorker.Start()
}

// Lookup returns the value of instance.Activities.Lookup for a fixed set of providers.
func Lookup(byName map[string]providers.Provider) func(string) (providers.Provider, func(), bool) {
	return func(name string) (providers.Provider, func(), bool) {
		provider, ok := byName[name]
		return provider, func() {}, ok
	}
}
