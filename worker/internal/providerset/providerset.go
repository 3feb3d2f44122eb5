// Package providerset builds the providers of a worker from their file, and describes them for the API.
package providerset

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/internal/telemetry/tracing"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/decorators"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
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
	Files     *followed.Files
	Factories []registry.Factory
	Observer  Observer
	Traces    *tracing.Traces // nil if tracing is disabled
	Metrics   prometheus.Registerer
	Log       *slog.Logger
}

// Set is the providers that are in service.
type Set struct {
	*registry.Live
	file string

	// leftOut is the providers of the last good version that could not be built at restoredAt.
	leftOut    []string
	restoredAt time.Time
}

// Open builds the providers and follows their file. A file that has never worked is fatal for the
// worker role; the api role calls no provider and only reports the error.
func Open(ctx context.Context, cfg config.Config, deps Deps) (*Set, error) {
	callsProviders := cfg.HasRole(config.RoleWorker)
	reloads := NewReloadMetrics(deps.Metrics)
	calls := decorators.NewMetrics(deps.Metrics)
	tracer := deps.Traces.Work().Tracer(tracerName)
	flags := supervision.ProviderFlags{Dir: deps.Life.Instructions().ProviderFlagsDir}
	live := registry.NewLive(registry.LiveOptions{
		File: cfg.ProvidersFile, Logger: deps.Log, StateDir: deps.Life.Instructions().StateDir(),
		Options: registry.Options{
			Installation: cfg.Installation, Factories: deps.Factories,
			Instrument: func(name string, inner providers.Provider) providers.Provider {
				deps.Observer.Prepare(inner)
				return decorators.Stack(guard(inner, name, flags), name, tracer, calls)
			},
		},
		Reloaded: func(o registry.Outcome) {
			reloads.observe(o)
			logReload(deps.Log, o)
			if callsProviders {
				deps.Observer.Reloaded(o)
			}
		},
	})
	ctx = providers.WithLogger(ctx, deps.Log)
	s := &Set{Live: live, file: cfg.ProvidersFile}
	if err := s.load(ctx, deps.Files.Fallback()); err != nil && callsProviders {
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
	deps.Files.Add(s)
	return s, nil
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

// State implements reload.File.
func (s *Set) State() reload.State {
	loaded := s.Status()
	state := reload.State{
		Name: config.ProvidersName, Since: loaded.Since,
		Record: reload.Record{Paths: []string{s.file}, Kept: reload.Texts{s.Text()}},
	}
	if loaded.Fault == "" {
		return state
	}
	state.Err = errors.New(loaded.Fault)
	if len(s.leftOut) > 0 && loaded.LoadedAt.Equal(s.restoredAt) {
		state.Loss = "these providers are out of service: " + strings.Join(s.leftOut, ", ")
	}
	return state
}

// load loads the file, or else its last good version. It fails if neither can be used.
func (s *Set) load(ctx context.Context, memory reload.Memory) error {
	loadErr := s.Load(ctx)
	last, _ := memory.Find(config.ProvidersName, s.file)
	if loadErr == nil || len(last.Kept) != 1 {
		return loadErr
	}
	leftOut, err := s.Restore(ctx, last.Kept[0])
	if err != nil {
		return loadErr // about the file that the user can correct
	}
	s.leftOut = leftOut
	s.restoredAt = s.Status().LoadedAt
	_ = s.Load(ctx) // State reports the error
	return nil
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
