package worker

import (
	"context"

	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/internal/fleet/fleetview"
	"github.com/egressfleet/egressfleet/internal/fleet/pooluse"
)

// openView creates the fleet view, the ban list and the reporter of Pool use. The roles of a
// process share them, so a write or report through one role applies to the others at once.
func (p *process) openView(context.Context) error {
	options := fleetview.Options{
		Policy: feedbackPolicy(p.cfg.Feedback), Metrics: feedback.NewMetrics(p.registry),
		Logger: p.log, Clock: fleetview.SystemClock{},
	}
	if p.cfg.Standalone() {
		p.bans = feedback.New(nil, options)
		return nil
	}
	p.view = fleetview.New(p.fleet, options)
	p.bans = p.view.Bans()
	p.poolUse = pooluse.New(p.view, p.fleet.UsePool, p.log)
	p.watchers = append(p.watchers, p.poolUse.Waiting)
	p.view.SetPoolsAwaited(p.poolUse.Waiting)
	return nil
}

// runView must follow the gate's opening and precede the workers. The view then outlives its readers,
// and flushes its reports before the connection closes.
func (p *process) runView(ctx context.Context) error {
	run := p.bans.Run
	if p.view != nil {
		run = p.view.Run
		p.onStop(p.background(ctx, "pool use reporter", func(ctx context.Context) error {
			p.poolUse.Run(ctx)
			return nil
		}))
	}
	p.onStop(p.background(ctx, "fleet view", func(ctx context.Context) error {
		run(ctx, p.viewWatched)
		return nil
	}))
	return nil
}

// viewWatched reports whether any role needs the view's faster refresh.
func (p *process) viewWatched() bool {
	for _, watched := range p.watchers {
		if watched() {
			return true
		}
	}
	return false
}

func feedbackPolicy(f config.Feedback) fleet.FeedbackPolicy {
	return fleet.FeedbackPolicy{
		BanFor: f.BanFor, Window: f.Window, Replace: f.ReplaceAt, Hold: f.HoldAt, HoldFor: f.HoldFor,
		Budget: f.Budget, Floor: f.Floor,
	}
}
