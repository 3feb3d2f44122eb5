package gateway

import (
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file counts what the gateway notices in a relayed tunnel. That has had its outcome when it opened, which stands
// for its first request.

// countLaterRequest counts a further request in an open tunnel.
func (rec *recorder) countLaterRequest(r *request) {
	o := outcome{attempt: attempt{outcome: sitestats.OK, exit: r.ticket.Exit()}, fate: served}
	rec.countInTunnel(r, &o, false)
}

// countDropped counts a request that an open tunnel has not passed on.
func (rec *recorder) countDropped(r *request, isFirst bool) {
	cut := r.ticket.Refusal()
	if cut == admission.ErrWindingDown || r.client.Run.IsWindingDown() {
		rec.countInTunnel(r, &outcome{fate: unsent, loss: runlink.Loss{Miss: runlink.MissedUnsent}}, isFirst)
		return
	}
	if cut != nil && cut.Rule != "" { // finish counts that
		return
	}

	o := outcome{fate: lost, loss: lossInQueue(r), attempt: attempt{
		outcome: sitestats.NotSent, exit: r.ticket.Exit(), failure: "the tunnel ended before its request was sent",
		wasCountedOK: isFirst,
	}}
	rec.countInTunnel(r, &o, isFirst)
	if isFirst {
		rec.stats.AddResults(r.tokenName(), v1.Losses{Requests: -1})
	}
}

func (rec *recorder) countInTunnel(r *request, o *outcome, wasCountedServed bool) {
	if r.client.Run != nil {
		o.run = r.resultOf(o.loss)
		o.run.Request.WasCountedServed = wasCountedServed
		// A browser drops its tunnels whenever it leaves a page.
		o.run.Request.IsNoPage = r.mayBeIncidental && o.loss.Queue != ""
	}
	rec.count(r, o)
}

// countEmptyTunnel turns a tunnel that was counted as served when it opened into a loss.
func (rec *recorder) countEmptyTunnel(r *request) {
	o := outcome{attempt: attempt{
		outcome: sitestats.SiteError, exit: r.ticket.Exit(), failure: "the tunnel carried nothing from the site",
		wasCountedOK: true,
	}}
	o.loss.Miss = runlink.MissedUnanswered
	rec.countInTunnel(r, &o, true)
}
