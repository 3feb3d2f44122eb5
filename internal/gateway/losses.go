package gateway

import (
	"cmp"
	"errors"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file decides why a request that the gateway has answered itself was lost.

// lossBy returns the loss of a request that has failed with e before any response.
func (d *dispatcher) lossBy(r *request, e *proxyerr.Error) runlink.Loss {
	loss := runlink.Loss{Purpose: r.purpose}
	switch {
	case e.Rule != "":
		loss.Cause = runlink.LostToRule
		loss.Rule = e.Rule
	case e == errPrivateTargetOfRun:
		loss.Cause = runlink.LostAsPrivate
	case d.wasLostToOutage(r, e):
		loss.Cause = runlink.LostWithoutExit
	case r.wasGivenUp(e):
		loss = lossInQueue(r)
	case r.gotTurnTooLate(e):
		loss = lossAfterLateTurn(r)
	default:
		loss.Cause = runlink.LostToError
		loss.Unreached = string(e.Unreached)
	}
	return loss
}

// lackOfExit says why a request that is lost had no working exit. It returns "" if that was not the cause.
func (d *dispatcher) lackOfExit(r *request, e *proxyerr.Error, loss runlink.Loss) string {
	// Over plain HTTP, a 407 may be the site's, so wasLostToOutage leaves it out. An hour of them still ends a run.
	if e.LoginRefused {
		return e.Phrase()
	}
	if loss.Cause != runlink.LostWithoutExit {
		return ""
	}

	// Exits that a site has banned do work, and must not end the run as dead ones would.
	awaited := r.ticket.LastWait().LackOfExit
	_, unavailable := d.exitsOf(r).Available()
	if awaited == nil && errors.Is(unavailable, balancer.ErrAllBanned) {
		return ""
	}
	return cmp.Or(awaited, e).Phrase()
}

func (d *dispatcher) exitsOf(r *request) *balancer.Selection {
	return d.balancer.Begin(balancer.Query{Grant: r.grant, Selector: r.name.Selector, Destination: r.destination})
}

// wasLostToOutage reports whether r has failed because no exit was working.
//
// The error alone does not always say so. A client may give up while r waits for an exit, while it tries a dead one,
// or while the fetch of its robots.txt does either.
func (d *dispatcher) wasLostToOutage(r *request, e *proxyerr.Error) bool {
	if e.Result == proxyerr.ResultNoUpstream || e.Fault == proxyerr.FaultUpstream || e.ExitsDown {
		return true
	}
	isUnexplained := e.Result == proxyerr.ResultCanceled || e.Result == proxyerr.ResultUpstreamError
	if !isUnexplained || !r.isAdmitted {
		return false
	}
	if r.ticket.LastWait().LackOfExit != nil {
		return true
	}
	return !d.exitsOf(r).HasWorkingExit()
}

// wasGivenUp reports whether the client or the gateway has ended r while that stood in one of the gateway's queues. A
// request that was waiting for a robots.txt does not count, because the site has caused that wait.
func (r *request) wasGivenUp(e *proxyerr.Error) bool {
	hasWaitedTooLong := e.Result == proxyerr.ResultCanceled || e.Result == proxyerr.ResultLimited
	return hasWaitedTooLong && r.wasQueued() && r.ticket.LastWait().RobotsFailure == nil
}

// gotTurnTooLate reports whether r's client has left while it waited for the response, after it had spent most of its
// time waiting for a turn. If the site has had most of that time, the site is at fault.
func (r *request) gotTurnTooLate(e *proxyerr.Error) bool {
	if e.Result != proxyerr.ResultCanceled || r.attempts == 0 || r.client.Run.IsWindingDown() {
		return false
	}
	if latest := r.ticket.LastWait().For; latest != admission.ForTurn && latest != admission.ForRest {
		return false
	}
	held := r.ticket.HeldForSite()
	return held >= minAbandonedWait && held > time.Since(r.start)/2
}

func lossAfterLateTurn(r *request) runlink.Loss {
	loss := lossInQueue(r)
	loss.LateAfter = loss.Cause
	loss.Cause = runlink.LostToError
	return loss
}

// lossInQueue describes r by its latest wait.
func lossInQueue(r *request) runlink.Loss {
	loss := runlink.Loss{Purpose: r.purpose}
	switch r.ticket.LastWait().For {
	case admission.ForAdmission:
		loss.Cause = runlink.LostToConnectionLimit
	case admission.ForTurn, admission.ForRest:
		obstacle := r.ticket.Obstacle()
		loss.Cause = causeOfObstacle(obstacle)
		loss.InSlowdown = obstacle == admission.BySlowdown
	default:
		loss.Cause = runlink.LostWithoutExit
	}
	switch loss.Cause {
	case runlink.LostToPause:
		loss.ErrorStatus = r.site.ErrorStatus()
	case runlink.LostToCrawlDelay:
		loss.DelaySeconds = r.site.CrawlDelay().Seconds()
	default:
	}
	return loss
}

func causeOfObstacle(obstacle admission.Obstacle) runlink.Cause {
	switch obstacle {
	case admission.ByAssetRate:
		return runlink.LostToAssetRate
	case admission.ByCrawlDelay:
		return runlink.LostToCrawlDelay
	case admission.ByPause, admission.BySlowdown:
		return runlink.LostToPause
	case admission.ByResponseTime:
		return runlink.LostToResponseTime
	default:
		return runlink.LostToRate
	}
}
