package worker

import (
	"context"
	"log/slog"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/providerset"
	"github.com/egressfleet/egressfleet/worker/internal/sharedview"
	"github.com/egressfleet/egressfleet/worker/internal/temporalconn"
	"github.com/egressfleet/egressfleet/worker/internal/temporalrole"
)

// shared is what several roles use. A part is nil if no role of this process needs it.
type shared struct {
	base
	keys      *codec.Ring
	targets   temporalrole.Targets
	upkeep    *temporalrole.Upkeep
	providers *providerset.Set
	tokens    *access.File
	temporal  *temporalconn.Conn
	fleet     *fleet.Client
	view      *sharedview.View
}

func openShared(ctx context.Context, cfg config.Config, opts Options, b base) (shared, error) {
	keys, err := openKeys(cfg.Codec, b)
	if err != nil {
		return shared{}, lifecycle.Usage(err)
	}
	var targets temporalrole.Targets
	if cfg.HasRole(config.RoleWorker) || cfg.HasRole(config.RoleGateway) {
		targets, err = temporalrole.ParseTargets(cfg.Health)
		if err != nil {
			return shared{}, lifecycle.Usage(err)
		}
	}

	upkeep := temporalrole.NewUpkeep(targets, b.log)
	if isFolder := b.life.Instructions().ProblemsSocket != ""; isFolder {
		b.problems.Add(upkeep.WatchForSecondCopy())
	} else if cfg.Notify.URL.IsSet() || cfg.Notify.Heartbeat.IsSet() {
		b.life.Notify(ctx, slog.LevelWarn, `notify has no effect, because only "egressfleet up" and "run" send; `+
			"use the Prometheus alerts instead")
	}
	var set *providerset.Set
	listsProviders := cfg.HasRole(config.RoleAPI) && cfg.ProvidersFile != ""
	if listsProviders || cfg.HasRole(config.RoleWorker) {
		set, err = providerset.Open(ctx, cfg, providerset.Deps{
			Life: b.life, Files: b.files, Factories: opts.Factories, Observer: upkeep,
			Traces: b.traces, Metrics: b.metrics, Log: b.log,
		})
		if err != nil {
			return shared{}, err
		}
	}

	hasClients := cfg.HasRole(config.RoleAPI) || cfg.HasRole(config.RoleGateway)
	var tokens *access.File
	if hasClients && cfg.API.TokensFile != "" {
		tokens, err = openTokens(cfg.API.TokensFile, b)
		if err != nil {
			return shared{}, lifecycle.Usage(err)
		}
	}

	var temporal *temporalconn.Conn
	var client *fleet.Client
	if !cfg.Standalone() {
		temporal, err = openTemporal(cfg, opts, b, keys, set)
		if err != nil {
			return shared{}, err
		}
		client = temporal.Fleet
	}

	var view *sharedview.View
	if hasClients {
		view = sharedview.New(client, cfg.Feedback, b.metrics, b.log)
	}
	return shared{
		base:      b,
		keys:      keys,
		targets:   targets,
		upkeep:    upkeep,
		providers: set,
		tokens:    tokens,
		temporal:  temporal,
		fleet:     client,
		view:      view,
	}, nil
}

func openKeys(cfg config.Codec, b base) (*codec.Ring, error) {
	keys, err := codec.Open(codec.Options{Dir: cfg.Keys, Current: cfg.Current, Memory: b.files.Fallback(), Logger: b.log})
	if err == nil && keys.HasKeys() {
		b.files.Add(keys)
	}
	return keys, err
}

func openTokens(path string, b base) (*access.File, error) {
	tokens, file, err := access.Reopen(path, b.log, b.files.Fallback())
	if err == nil {
		b.files.Add(file)
	}
	return tokens, err
}

func openTemporal(
	cfg config.Config, opts Options, b base, keys *codec.Ring, set *providerset.Set,
) (*temporalconn.Conn, error) {
	address, err := cfg.Temporal.Server(opts.Environment, b.log)
	if err != nil {
		return nil, err
	}
	b.files.Add(address.Files...)
	if opts.Supervisor != nil {
		address.RequireOwner()
	}
	var names []string
	if cfg.HasRole(config.RoleWorker) {
		names = set.Names()
	}
	conn, err := temporalconn.New(temporalconn.Options{
		Server:        address,
		Installation:  cfg.Installation,
		Keys:          keys,
		DialTimeout:   opts.DialTimeout,
		OutlastOutage: cfg.HasRole(config.RoleGateway),
		Providers:     names,
		Traces:        b.traces,
		Metrics:       b.metrics,
		Log:           b.log,
	})
	if err != nil {
		return nil, err
	}
	b.life.OnStop(lifecycle.UntilExit, conn.Close)
	return conn, nil
}

// routes returns the options that the API and the gateway's own routes have in common.
func (s shared) routes() server.Options {
	options := server.Options{Logger: s.log, Traces: s.traces.Requests(), Process: s.problems.Collect}
	if s.view != nil {
		options.View = s.view.Fleet
		options.PoolUse = s.view.PoolUse
	}
	if s.providers != nil {
		options.Providers = func() (v1.ProviderList, bool) { return s.providers.List(), true }
	}
	if s.tokens != nil {
		options.Keys = s.tokens
	}
	if s.fleet != nil {
		options.LastChecks = s.fleet.LastChecks
	}
	return options
}
