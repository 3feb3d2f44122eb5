// Package providerset builds the providers of a worker from their file, and describes them for the API.
package providerset

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/status"
	"github.com/egressfleet/egressfleet/internal/telemetry/tracing"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/decorators"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// tracerName is the OpenTelemetry instrumentation scope.
const tracerName = "github.com/egressfleet/egressfleet"

// Observer learns of the providers as they are loaded.
type Observer interface {
	// Prepare gets each new provider before its first call.
	Prepare(providers.Provider)
	// Reloaded must not block.
	Reloaded(registry.Outcome)
}

// Deps are the dependencies of a Set.
type Deps struct {
	Life      *lifecycle.Process
	Factories []registry.Factory
	Observer  Observer
	Traces    *tracing.Traces // nil if tracing is disabled
	Metrics   prometheus.Registerer
	Log       *slog.Logger
}

// Set is the providers that are in service.
type Set struct{ *registry.Live }

// Open builds the providers and follows their file. An invalid file is fatal for the
// worker role; the api role calls no provider and only reports the error.
func Open(ctx context.Context, cfg config.Config, deps Deps) (*Set, error) {
	callsProviders := cfg.HasRole(config.RoleWorker)
	reloads := NewReloadMetrics(deps.Metrics)
	calls := decorators.NewMetrics(deps.Metrics)
	tracer := deps.Traces.Work().Tracer(tracerName)
	live := registry.NewLive(registry.LiveOptions{
		File: cfg.ProvidersFile, Logger: deps.Log,
		Options: registry.Options{
			Installation: cfg.Installation, Factories: deps.Factories,
			Decorate: func(name, _ string, inner providers.Provider) providers.Provider {
				deps.Observer.Prepare(inner)
				return decorators.Stack(inner, name, tracer, calls)
			},
		},
		Reloaded: func(o registry.Outcome) {
			reloads.observe(o)
			logReload(deps.Life.FileLog(), o)
			if callsProviders {
				deps.Observer.Reloaded(o)
			}
		},
	})
	ctx = providers.WithLogger(ctx, deps.Log)
	if err := live.Load(ctx); err != nil && callsProviders {
		return nil, lifecycle.Usage(err)
	}
	deps.Life.OnStop(lifecycle.UntilExit, live.Close)

	watcher, err := registry.NewWatcher()
	if err != nil {
		deps.Log.Warn("cannot watch provider files; falling back to polling", slog.String("error", err.Error()))
	} else {
		deps.Life.OnStop(lifecycle.UntilExit, watcher.Close)
	}
	deps.Life.Go(ctx, lifecycle.UntilHandOver, func(ctx context.Context) { live.Follow(ctx, watcher) })
	return &Set{Live: live}, nil
}

// TypeOf returns the type of a provider, or "" if there is none of that name.
func (s *Set) TypeOf(name string) string {
	for _, info := range s.Status().Providers {
		if info.Name == name {
			return info.Type
		}
	}
	return ""
}

// Problems implements problems.Source.
func (s *Set) Problems() []v1.FleetProblem {
	state := s.Status()
	if state.Fault == "" {
		return nil
	}
	problem := status.InvalidEdit("providers file", state.Fault)
	problem.Since = state.Since
	return []v1.FleetProblem{problem}
}

// logReload logs the outcome of a load. Registry errors contain no secrets.
func logReload(log *slog.Logger, o registry.Outcome) {
	switch {
	case o.Err != nil:
		log.Error("the providers file cannot be used; keeping the previous providers",
			slog.String("error", o.Err.Error()), slog.Any("providers", o.Names))
	case !o.First:
		log.Info("providers reloaded", slog.String("change", o.String()))
	}
}
