// Package sharedview holds what the API and the gateway know of the fleet. The roles of a process share it, so a write
// or a report through one role applies to the other at once.
package sharedview

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/internal/pooluse"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// View is the fleet's proxies and bans, and the use of its Pools.
type View struct {
	Bans    *feedback.Store
	Fleet   *fleetview.View   // nil without Temporal
	PoolUse *pooluse.Reporter // nil without Temporal
}

// New returns an empty View. client is nil for a gateway without Temporal.
func New(client *fleet.Client, cfg config.Feedback, metrics prometheus.Registerer, log *slog.Logger) *View {
	options := fleetview.Options{
		Policy: feedbackPolicy(cfg), Metrics: feedback.NewMetrics(metrics), Logger: log, Clock: fleetview.SystemClock{},
	}
	if client == nil {
		return &View{Bans: feedback.New(nil, options)}
	}
	view := fleetview.New(client, options)
	poolUse := pooluse.New(view, client.UsePool, log)
	view.SetPoolsAwaited(poolUse.Waiting)
	return &View{Bans: view.Bans(), Fleet: view, PoolUse: poolUse}
}

// Start keeps v current. watched reports whether a role needs the faster refresh.
func (v *View) Start(ctx context.Context, life *lifecycle.Process, watched func() bool) {
	if v.Fleet == nil {
		life.Go(ctx, lifecycle.UntilExit, func(ctx context.Context) { v.Bans.Run(ctx, watched) })
		return
	}
	life.Go(ctx, lifecycle.UntilExit, v.PoolUse.Run)
	life.Go(ctx, lifecycle.UntilExit, func(ctx context.Context) {
		v.Fleet.Run(ctx, func() bool { return v.PoolUse.Waiting() || watched() })
	})
}

func feedbackPolicy(f config.Feedback) feedbackmsg.Policy {
	return feedbackmsg.Policy{
		BanFor: f.BanFor, Window: f.Window, Replace: f.ReplaceAt, Hold: f.HoldAt, HoldFor: f.HoldFor,
		Budget: f.Budget, Floor: f.Floor,
	}
}
