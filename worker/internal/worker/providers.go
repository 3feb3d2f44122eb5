package worker

import (
	"context"
	"log/slog"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/decorators"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/firewall"
)

// tracerName is the OpenTelemetry instrumentation scope.
const tracerName = "github.com/egressfleet/egressfleet"

// loadProviders builds the providers and watches their file. An invalid file is fatal for the
// worker role; the api role calls no provider and only reports the error. The outside role never
// reads the file, so it needs no backend credentials.
func (p *process) loadProviders(ctx context.Context) error {
	forAPI := p.cfg.ProvidersFile != "" && p.cfg.HasRole(config.RoleAPI)
	if !forAPI && !p.cfg.HasRole(config.RoleWorker) {
		return nil
	}
	p.releaser, p.firewalls = newReleaser(p.log), firewall.NewKeeper(p.addressLookup(), p.log)
	reloads := newReloadMetrics(p.registry)
	metrics, tracer := decorators.NewMetrics(p.registry), p.traces.Work().Tracer(tracerName)
	p.providers = registry.NewLive(registry.LiveOptions{
		File: p.cfg.ProvidersFile, Logger: p.log,
		Options: registry.Options{
			Installation: p.cfg.Installation, Factories: all.Factories(),
			Decorate: func(name, _ string, inner providers.Provider) providers.Provider {
				p.firewalls.Prepare(inner)
				return decorators.Stack(inner, name, tracer, metrics)
			},
		},
		Reloaded: func(o registry.Outcome) {
			reloads.observe(o)
			p.logReload(o)
			if p.cfg.HasRole(config.RoleWorker) {
				p.releaser.reloaded(o)
				p.firewalls.Reloaded(o)
			}
		},
	})
	ctx = providers.WithLogger(ctx, p.log)
	if err := p.providers.Load(ctx); err != nil && p.cfg.HasRole(config.RoleWorker) {
		return usageError{err}
	}
	p.onStop(p.providers.Close)
	p.watchProviders(ctx)
	return nil
}

func (p *process) watchProviders(ctx context.Context) {
	watcher, err := registry.NewWatcher()
	if err != nil {
		p.log.Warn("cannot watch provider files; falling back to polling", slog.String("error", err.Error()))
	} else {
		p.onStop(watcher.Close)
	}
	p.onStop(p.untilReplaced(p.background(ctx, "providers", func(ctx context.Context) error {
		p.providers.Follow(ctx, watcher)
		return nil
	})))
}

// logReload logs the outcome of a load. Registry errors contain no secrets.
func (p *process) logReload(o registry.Outcome) {
	switch {
	case o.Err != nil:
		p.fileLog().Error("the providers file cannot be used; keeping the previous providers",
			slog.String("error", o.Err.Error()), slog.Any("providers", o.Names))
	case !o.First:
		p.log.Info("providers reloaded", slog.String("change", o.String()))
	}
}
