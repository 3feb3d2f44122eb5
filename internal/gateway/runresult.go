package gateway

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file builds the part of an outcome that only a run reads: what the host has given, and why a page is missing.

const (
	// patienceMargin allows for the time that a client's timeout has run before its request arrives.
	patienceMargin = 500 * time.Millisecond
	// shortestTimeout is what is left of a timeout of two seconds by then.
	shortestTimeout = minAbandonedWait - patienceMargin
)

// resultOf has what follows from o's fate and loss alone.
func (r *request) resultOf(o *outcome) runport.Result {
	result := runport.Result{Page: r.wanted}
	switch o.fate {
	case served:
		result.Got.Served = 1
		if r.path == robots.Path {
			result.Got.RobotsServed = 1
		}
		result.Try = r.page
	case lost:
		loss := o.loss
		loss.Count = 1
		result.Got.AddLoss(loss)
		isFailure := loss.Results().Requests > 0 // and no refusal by a rule
		if isFailure && r.path != robots.Path {
			result.Got.NoteLostURL(r.link)
		}
		if isFailure {
			result.Try = r.page
		}
		if r.referral == withoutReferer {
			result.Got.LostWithoutReferer = schemeOf(r)
		}
	case unsent:
		result.Got.Unsent = 1
	default:
		return result
	}

	result.Host = r.host()
	if r.referral == withReferer {
		result.WithReferer = schemeOf(r)
	}
	return result
}

func schemeOf(r *request) runlink.Schemes {
	if r.overTLS() {
		return runlink.HTTPS
	}
	return runlink.HTTP
}

// resultOfFailure is resultOf for a request that has failed with e.
func (d *dispatcher) resultOfFailure(r *request, o *outcome, e *proxyerr.Error) runport.Result {
	result := r.resultOf(o)
	// Only a browser opens a tunnel in advance. Any other client had a page in mind, even if it never got to say which.
	wasWanted := o.fate != unimportant || (!r.mayBeIncidental && e != intercept.ErrAbandoned)
	if r.protocol.isTunnel() && r.host() != "" && wasWanted {
		result.Page = r.pageInTunnel()
	}
	if r.wanted != nil && r.site == nil { // it was turned away before admit could name its site
		r.wanted.Site = strings.Clone(r.siteName())
	}
	if o.fate != lost {
		return result
	}

	result.NoExit = d.lackOfExit(r, e, o.loss)
	if o.loss.Cause == runlink.LostWithoutExit {
		result.Got.MayBeGone = cmp.Or(r.ticket.LastWait().LackOfExit, e).Unreached != ""
	}
	// A client that has left has got only the cause, without the fix.
	if proxyerr.Unreached(o.loss.Unreached).IsInTLS() && e.Result != proxyerr.ResultCanceled {
		result.Got.TLSError = e.Details
	}
	return result
}

// resultOfResponse is resultOf for a request that has got a response.
func (r *request) resultOfResponse(o *outcome) runport.Result {
	result := r.resultOf(o)
	result.Status = r.status
	if r.wanted != nil {
		result.Client = r.caller
		result.Patience = runport.Patience{InQueue: r.waited, InAll: r.waited + o.attempt.latency}
	}

	// A sticky id has chosen its exit itself. The denial of a signed request is meant for the crawler, whatever its exit.
	exit := r.ticket.Exit()
	if o.fate == unimportant || exit == nil || r.name.Session != "" || r.signed {
		return result
	}
	site := r.site.Current()
	result.Site = site.Name
	result.ExitID = exit.ExitID
	switch {
	case site.Rule.IsRateLimit(r.status):
	case site.Rule.IsBan(r.status), deniesAccess(r.status):
		result.Access.Denied = 1
	case r.status < http.StatusBadRequest:
		result.Access.Served = 1
	}
	return result
}

// pageInTunnel stands for whichever page the client wants of a tunnel's host.
func (r *request) pageInTunnel() *runlink.Page {
	return &runlink.Page{ID: xxhash.Sum64String(r.host()), IsShared: true, Site: strings.Clone(r.siteName())}
}

// missByStatus returns "" if the status of a failed attempt is an answer about the page, as a 401 is.
func (r *request) missByStatus(a attempt) runlink.Miss {
	switch {
	case r.site.Rule.IsBan(a.status):
		return runlink.MissedByBan
	case a.outcome == sitestats.Denied:
		return ""
	case a.outcome == sitestats.RateLimited && !a.isServerError:
		return runlink.MissedByRateLimit
	default:
		return runlink.MissedByServerError
	}
}

// missByRule returns "" for the rules with which the owner or the site has taken a page out of the crawl.
func missByRule(rule v1.Rule) runlink.Miss {
	switch rule {
	case v1.RuleRobots, v1.RuleDeny, v1.RuleSites:
		return ""
	case v1.RuleBudget:
		return runlink.MissedOverBudget
	default:
		return runlink.MissedRefused
	}
}

// missBy returns why a request that has failed with e leaves its page missing, or "" if e is an answer.
func (r *request) missBy(e *proxyerr.Error, o *outcome) runlink.Miss {
	isCanceled := e.Result == proxyerr.ResultCanceled
	switch {
	case o.fate == unsent:
		return runlink.MissedUnsent
	case o.fate == deferred:
		return runlink.MissedInPause
	case e.Rule != "":
		return missByRule(e.Rule)
	case o.loss.Cause == runlink.LostWithoutExit, e.LoginRefused:
		return runlink.MissedWithoutExit
	case o.loss.IsInQueue():
		return r.missInQueue(o.loss, isCanceled)
	case e.Unreached != "":
		return runlink.MissedUnreachable
	case e == intercept.ErrLateHandshake && !r.mayBeIncidental:
		return runlink.MissedByCut
	case isCanceled && r.opensIntercepted(): // its client may have waited for a worker to accept the connection
		return runlink.MissedUnanswered
	case isCanceled && time.Since(r.start) < minAbandonedWait:
		return runlink.MissedGivenUp
	case r.attempts == 0 && r.ticket.LastWait().RobotsFailure != nil:
		return runlink.MissedWithoutRobots
	case e.Result == proxyerr.ResultLimited:
		return runlink.MissedInQueue
	case e.Result == proxyerr.ResultBadRequest, e.Result == proxyerr.ResultForbidden:
		return runlink.MissedRefused
	default:
		return runlink.MissedUnanswered
	}
}

func (r *request) missInQueue(loss runlink.Loss, hasClientLeft bool) runlink.Miss {
	switch {
	case hasClientLeft && !r.mayHaveTimedOut(loss):
		return runlink.MissedGivenUp
	case cmp.Or(loss.LateAfter, loss.Cause) == runlink.LostToPause:
		return runlink.MissedInPause
	default:
		return runlink.MissedInQueue
	}
}

// mayHaveTimedOut tells a client whose time our queue has used up from one that no longer wants the page, as when a
// crawler has found what it was looking for. Both only close their connection. But a timeout ends each request at the
// same age, and is no shorter than a wait that the client has sat through, unless that was under another timeout.
func (r *request) mayHaveTimedOut(loss runlink.Loss) bool {
	// The requests in an open tunnel have no times of their own.
	if r.closer.Load() != nil {
		return !r.mayBeIncidental
	}
	if r.mayBeIncidental {
		return false
	}
	if r.ticket.HasTimedOut() { // the run may have printed a warning that says so
		return true
	}

	age := time.Since(r.start)
	if age < shortestTimeout {
		return false
	}
	if isRepeat := r.client.Run.NoteGiveUp(r.caller, age); isRepeat {
		return true
	}
	patience := r.client.Run.PatienceOf(r.caller)
	if loss.LateAfter != "" {
		return age+patienceMargin >= patience.InAll
	}
	return age+patienceMargin >= patience.InQueue
}
