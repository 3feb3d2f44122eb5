package worker

import (
	"context"
	"os"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/activities/secrets"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/worker/internal/apirole"
	"github.com/egressfleet/egressfleet/worker/internal/gatewayrole"
	"github.com/egressfleet/egressfleet/worker/internal/settingsfile"
	"github.com/egressfleet/egressfleet/worker/internal/temporalrole"
)

// roles are those that the settings enable.
type roles struct {
	gateway   *gatewayrole.Role // may be nil
	api       *apirole.Role     // may be nil
	workers   []temporalWorker
	addresses Addresses
}

// temporalWorker is a role that takes tasks from Temporal.
type temporalWorker interface {
	Prepare(context.Context) error
	Start(context.Context) error
}

// newRoles builds the roles without calling Temporal.
func newRoles(ctx context.Context, cfg config.Config, opts Options, s shared) (r roles, err error) {
	r.addresses.Metrics = s.metricsAddress
	routes := s.routes()
	settings := settingsfile.Start{Sources: opts.Sources, Fixed: opts.Version, Live: opts.Version, Failed: opts.Failed}
	live := cfg
	if opts.Live != nil {
		settings.Live = *opts.Live
		live = opts.Live.Config
	}
	var applyEdits func(config.Config) error
	if cfg.HasRole(config.RoleGateway) {
		r.gateway, err = gatewayrole.New(ctx, cfg, live, gatewayrole.Deps{
			Life:         s.life,
			Files:        s.files,
			View:         s.view,
			Fleet:        s.fleet,
			Tokens:       s.tokens,
			Providers:    s.providers,
			HealthTarget: s.targets.Main,
			Routes:       routes,
			Problems:     s.problems,
			Metrics:      s.metrics,
			Log:          s.log,
		})
		if err != nil {
			return roles{}, err
		}
		r.addresses.Gateway = r.gateway.Address()
		routes = r.gateway.Routes()
		applyEdits = r.gateway.Apply
	}

	var echoTarget probe.Target
	if cfg.HasRole(config.RoleAPI) {
		if cfg.HasRole(config.RoleWorker) { // a process with only the API need not have the secrets
			routes.Secrets = &secrets.Store{Dir: cfg.SecretsDir, Getenv: os.Getenv}
		}
		r.api, err = apirole.New(ctx, cfg, apirole.Deps{
			Life:           s.life,
			Temporal:       s.temporal,
			Files:          s.files,
			Keys:           s.keys,
			Routes:         routes,
			GatewayAddress: r.addresses.Gateway,
			Problems:       s.problems,
			Metrics:        s.metrics,
			Log:            s.log,
		})
		if err != nil {
			return roles{}, err
		}
		echoTarget, err = apirole.ServeEcho(ctx, cfg.Echo, s.life, s.log)
		if err != nil {
			return roles{}, err
		}
		r.addresses.API = r.api.Address()
		r.addresses.Echo = echoTarget.Address()
	}

	if cfg.HasRole(config.RoleWorker) {
		r.workers = append(r.workers, temporalrole.New(ctx, cfg, temporalrole.Deps{
			Life:      s.life,
			Temporal:  s.temporal,
			Providers: s.providers,
			Upkeep:    s.upkeep,
			Targets:   s.targets,
			Echo:      echoTarget,
			Problems:  s.problems,
			Metrics:   s.metrics,
			Log:       s.log,
		}))
	}
	if cfg.HasRole(config.RoleOutside) {
		r.workers = append(r.workers, temporalrole.NewOutside(cfg, s.life, s.temporal, s.log))
	}
	if opts.Sources.File != "" {
		s.files.Add(settingsfile.New(ctx, settings, settingsfile.Deps{Life: s.life, Apply: applyEdits, Metrics: s.metrics}))
	}
	return r, nil
}

// watchView reports whether a role needs the view's faster refresh.
func (r roles) watchView() bool {
	if r.gateway != nil && r.gateway.Busy() {
		return true
	}
	return r.api != nil && r.api.Watched()
}
