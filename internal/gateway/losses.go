package gateway

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file decides why a request was lost. That chooses the advice, and never whether a crawl is whole.

// lossBy returns the loss of a request that has failed with e before any response.
func (d *dispatcher) lossBy(r *request, e *proxyerr.Error) runlink.Loss {
	switch {
	case e.Rule != "":
		return r.lossByRule(e.Rule)
	case e == errPrivateTargetOfRun:
		return runlink.Loss{Miss: runlink.MissedRefused, IsPrivate: true}
	case d.wasLostToOutage(r, e):
		unreached := cmp.Or(r.ticket.LastWait().LackOfExit, e).Unreached
		return runlink.Loss{Miss: runlink.MissedWithoutExit, Queue: runlink.QueueOfExit, Unreached: string(unreached)}
	case r.wasGivenUp(e):
		return lossInQueue(r)
	case r.gotTurnTooLate(e):
		return lossAfterLateTurn(r)
	case e.LoginRefused:
		return runlink.Loss{Miss: runlink.MissedWithoutExit}
	case e.Unreached != "":
		return runlink.Loss{Miss: runlink.MissedUnreachable, Unreached: string(e.Unreached)}
	case e == intercept.ErrLateHandshake:
		return runlink.Loss{Miss: runlink.MissedByCut}
	case e.Result == proxyerr.ResultCanceled && time.Since(r.start) < minAbandonedWait:
		return runlink.Loss{Miss: runlink.MissedGivenUp}
	case r.attempts == 0 && r.ticket.LastWait().RobotsFailure != nil:
		return runlink.Loss{Miss: runlink.MissedWithoutRobots}
	case e.Result == proxyerr.ResultLimited:
		return runlink.Loss{Miss: runlink.MissedInQueue}
	case e.Result == proxyerr.ResultBadRequest, e.Result == proxyerr.ResultForbidden:
		return runlink.Loss{Miss: runlink.MissedRefused}
	default:
		return runlink.Loss{Miss: runlink.MissedUnanswered}
	}
}

// lossByRule takes an upload that robots.txt refuses for lost. It is usually the crawl's result, on its way to a
// service of the owner whose robots.txt is meant for others.
func (r *request) lossByRule(rule v1.Rule) runlink.Loss {
	isCrawlersUpload := r.purpose == runlink.ForUpload && !r.mayBeIncidental
	switch {
	case rule == v1.RuleBudget:
		return runlink.Loss{Miss: runlink.MissedOverBudget, Rule: rule}
	case rule == v1.RuleDeny, rule == v1.RuleSites, rule == v1.RuleRobots && !isCrawlersUpload:
		return runlink.Loss{Miss: runlink.MissedByRule, Rule: rule}
	default:
		return runlink.Loss{Miss: runlink.MissedRefused, Rule: rule}
	}
}

// lossByStatus returns the loss of a request whose status is no answer.
func (r *request) lossByStatus(a attempt) runlink.Loss {
	switch {
	case r.status == http.StatusRequestTimeout: // which says nothing about the page
		return runlink.Loss{Miss: runlink.MissedUnanswered}
	case r.site.Rule.IsBan(a.status):
		return runlink.Loss{Miss: runlink.MissedByBan}
	case a.outcome == sitestats.Denied:
		return runlink.Loss{Miss: runlink.MissedByDenial}
	case a.outcome == sitestats.RateLimited && !a.isServerError:
		return runlink.Loss{Miss: runlink.MissedByRateLimit}
	default:
		return runlink.Loss{Miss: runlink.MissedByServerError}
	}
}

// lackOfExit says why a request that is lost had no working exit. It returns "" if that was not the cause.
func (d *dispatcher) lackOfExit(r *request, e *proxyerr.Error, loss runlink.Loss) string {
	// Over plain HTTP, a 407 may be the site's, so wasLostToOutage leaves it out. An hour of them still ends a run.
	if e.LoginRefused {
		return e.Phrase()
	}
	if loss.Queue != runlink.QueueOfExit {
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
	loss.IsLate = true
	return loss
}

// lossInQueue describes r by its latest wait.
func lossInQueue(r *request) runlink.Loss {
	switch r.ticket.LastWait().For {
	case admission.ForAdmission:
		return runlink.Loss{Miss: runlink.MissedInQueue, Queue: runlink.QueueOfConnections}
	case admission.ForTurn, admission.ForRest:
		return lossBeforeTurn(r)
	default:
		return runlink.Loss{Miss: runlink.MissedWithoutExit, Queue: runlink.QueueOfExit}
	}
}

// lossBeforeTurn rounds its figures, because a run keeps each distinct Loss.
func lossBeforeTurn(r *request) runlink.Loss {
	obstacle := r.ticket.Obstacle()
	spacing := r.ticket.Spacing()
	loss := runlink.Loss{Miss: runlink.MissedInQueue, Queue: queueOf(obstacle)}
	loss.SpacingSeconds = spacing.Round(10 * time.Millisecond).Seconds()

	// A tunnel can be much older than the request that waits in it, and each exit's pause has its own end.
	paused := r.site.Paused("")
	isInTunnel := r.closer.Load() != nil
	areExitsPaused := obstacle == admission.ByPause && paused == 0
	if !isInTunnel && !areExitsPaused {
		needed := time.Since(r.start) + max(spacing, paused)
		loss.TimeoutSeconds = math.Floor(needed.Seconds()) + 1
	}
	if obstacle == admission.ByPause || obstacle == admission.BySlowdown {
		loss.Miss = runlink.MissedInPause
		loss.ErrorStatus = r.site.ErrorStatus()
	}
	return loss
}

func queueOf(obstacle admission.Obstacle) runlink.Queue {
	switch obstacle {
	case admission.ByAssetRate:
		return runlink.QueueOfAssetRate
	case admission.ByCrawlDelay:
		return runlink.QueueOfCrawlDelay
	case admission.ByPause:
		return runlink.QueueOfPause
	case admission.BySlowdown:
		return runlink.QueueOfSlowdown
	case admission.ByResponseTime:
		return runlink.QueueOfResponseTime
	default:
		return runlink.QueueOfRate
	}
}
