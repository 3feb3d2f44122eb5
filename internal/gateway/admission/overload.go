package admission

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

// This file tells the pacer when a client gives up its wait for a turn, and warns of a client that keeps doing so.

// arrival returns when the client's timeout began for a turn, or the zero time if the turn must never be passed over.
func (t *Ticket) arrival(kind pacing.Kind) time.Time {
	switch {
	case t.outlivesClient, kind == pacing.FirstInTunnel: // the tunnel has used a turn already
		return time.Time{}
	case kind == pacing.LaterInTunnel:
		return t.arrivedInTunnel
	default:
		return t.created
	}
}

// cancelIfClientLeft is for a waiting request whose connection nothing may be reading.
func (t *Ticket) cancelIfClientLeft() {
	if !t.ClientLeft() {
		t.clientSeenAfter.Store(int64(time.Since(t.created)))
		return
	}
	if !t.canceler.isCanceled() {
		t.leftUnnoticed.Store(true)
		t.Cancel()
	}
}

// NoteFailedAttempt counts the turn as wasted if the attempt has failed because ctx has ended.
func (t *Ticket) NoteFailedAttempt(ctx context.Context) {
	if ctx.Err() == nil || !t.turn.IsMeasured() {
		return
	}
	kind := pacing.PlainRequest
	if t.request.Tunnel {
		kind = pacing.NewTunnel
	}
	t.turn.NoteWasted()
	t.noteGiveUp(ctx, kind)
}

// noteGiveUp is called when ctx has ended the wait for a turn, or for the response.
func (t *Ticket) noteGiveUp(ctx context.Context, kind pacing.Kind) {
	r := t.pacingRequest(kind)
	isOurDoing := t.Refusal() != nil || errors.Is(context.Cause(ctx), errAboutToBeCut)
	if r.Arrived.IsZero() || isOurDoing {
		return
	}
	leftAt := time.Now()
	if t.leftUnnoticed.Load() { // a timeout that is taken for longer than it is would waste turns
		leftAt = t.created.Add(time.Duration(t.clientSeenAfter.Load()))
	}

	c := t.controller
	age := leftAt.Sub(r.Arrived)
	overload := c.pacer.NoteGiveUp(r, age)
	if overload == nil || t.request.Asset { // a browser has no setting for how many files it loads at once
		return
	}
	// The waits so far were cut short by the client's timeout, so they understate that of a full queue.
	workers := t.conn.Run.Workers()
	overload.FittingTimeout = max(overload.FittingTimeout, time.Duration(workers+1)*t.Spacing())
	advice := adviceFor(overload, c.limits().SiteWait, workers)
	if t.Obstacle() == ByResponseTime {
		advice += "; " + siterule.AdviceForSlowSite(r.Site)
	}
	c.opts.Logger.Warn("a client's requests time out while they wait for their turn",
		slog.String("site", r.Site), slog.String("who", r.Client.Token), slog.String("client", r.Client.Addr.String()),
		slog.String("fix", advice))
	t.conn.Run.NoteOverload(fmt.Sprintf("requests to %s time out while they wait for their turn; %s", r.Site, advice))
}

// adviceFor takes the most requests that the client has sent at once, or 0 if that is unknown.
func adviceFor(o *pacing.Overload, siteWait time.Duration, workers int) string {
	seconds := math.Ceil(o.FittingTimeout.Seconds())
	advice := fmt.Sprintf("raise the client's timeout to %.0fs", seconds)
	if o.FittingTimeout > siteWait {
		advice = fmt.Sprintf("raise the client's timeout and gateway.siteWait to %.0fs", seconds)
	}
	hasNoMoreThanFit := workers > 0 && workers <= o.FittingRequests
	if o.FittingRequests == 0 || hasNoMoreThanFit {
		return advice
	}
	return fmt.Sprintf("lower the number of workers for this site to %d, or %s", o.FittingRequests, advice)
}
