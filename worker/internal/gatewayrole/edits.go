package gatewayrole

import (
	"context"
	"log/slog"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/config"
)

// Apply puts those settings of cfg in force that apply while running. With an error, nothing has changed.
func (r *Role) Apply(cfg config.Config) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.budgets.check(cfg.Gateway.Budgets, subjectsOf(r.settings.cfg.Gateway.Budgets)); err != nil {
		return err
	}
	cfg.Roles = r.cfg.Roles                 // which share the memory until a restart
	cfg.Gateway.Peers = r.cfg.Gateway.Peers // which share the rates until then
	next, err := r.settings.next(cfg, opener{log: r.deps.Log})
	if err != nil {
		return err
	}
	r.settings = next
	r.content = next.content()
	r.gateway.Reconfigure(next.forGateway(r.content))
	return nil
}

// applyFiles applies the edits of the files that the settings name.
func (r *Role) applyFiles(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	content := r.settings.content()
	changed := content.changed(r.content)
	if len(changed) == 0 {
		return
	}
	r.content = content
	r.gateway.Reconfigure(r.settings.forGateway(content))
	r.deps.Life.Notify(ctx, slog.LevelInfo, "applied the edited settings: "+strings.Join(changed, ", "))
}

func (r *Role) currentSettings() liveSettings {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.settings
}

// Problems implements problems.Source. Those of the files are reported by followed.Files.
func (r *Role) Problems() []v1.FleetProblem { return r.currentSettings().expiry(time.Now()) }
