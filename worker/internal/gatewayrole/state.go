package gatewayrole

import (
	"context"
	"fmt"
	"log/slog"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/statestore"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// RestoreState takes over gateway.stateDir, if that is set, and saves the state there from now on.
func (r *Role) RestoreState(ctx context.Context) error {
	if r.cfg.Gateway.StateDir == "" {
		return nil
	}
	var parts []statestore.Part
	if view := r.deps.View.Fleet; view != nil {
		part := fleetPart{installation: r.cfg.Installation, view: view}
		parts = append(parts, statestore.NewPart("fleet", part.saveView, part.restoreView))
	}
	parts = append(parts, r.gateway.StateParts()...)
	life := r.deps.Life
	report := func(problem string) { life.Notify(ctx, slog.LevelWarn, problem) }
	state, err := statestore.Open(ctx, r.cfg.Gateway.StateDir, parts, report)
	if err != nil {
		return fmt.Errorf("gateway.stateDir: %w", err)
	}
	r.state.Store(state)
	life.OnDrain(state.Release) // a successor need not wait for the gateway to drain
	life.Go(ctx, lifecycle.UntilExit, state.Run)
	return nil
}

func (r *Role) saveState() {
	if state := r.state.Load(); state != nil {
		state.Save()
	}
}

// savingGateway is the gateway as the API sees it.
type savingGateway struct {
	*gateway.Gateway
	saveState func()
}

// Unpause saves before it answers, or a kill would bring back a pause whose end the user has been told.
func (g savingGateway) Unpause(host string) v1.Unpaused {
	result := g.Gateway.Unpause(host)
	g.saveState()
	return result
}

// fleetPart saves the proxies that the gateway knows.
type fleetPart struct {
	installation string
	view         *fleetview.View
}

// savedFleet is stored, so its fields must keep their meaning.
type savedFleet struct {
	Installation string `json:"installation"`
	fleetview.Saved
}

func (p fleetPart) saveView(stage statestore.Stage) savedFleet {
	if stage == statestore.Late { // the successor has its own view
		return savedFleet{}
	}
	return savedFleet{p.installation, p.view.Save()}
}

// restoreView ignores the proxies of another installation, which must not get this one's logins.
func (p fleetPart) restoreView(saved savedFleet) (valid bool) {
	if saved.Installation == p.installation {
		p.view.Restore(saved.Saved)
	}
	return true
}
