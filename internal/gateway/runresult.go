package gateway

import (
	"net/http"

	"github.com/cespare/xxhash/v2"

	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file builds the part of an outcome that only a run reads: the one record of a request.

// resultOf has what follows from a loss alone, which is zero for an answer.
func (r *request) resultOf(loss runlink.Loss) runport.Result {
	result := runport.Result{Pending: r.asked}
	switch {
	case r.purpose == runlink.ForBrowser:
		return result
	case r.asked != nil:
		result.Request = *r.asked
	default: // a tunnel, or a request that was turned away before its URL was read
		result.Request = runlink.Request{ID: runlink.UniqueID(), IsUnique: true}
	}
	r.describe(&result.Request)
	result.Request.Loss = loss
	return result
}

// describe adds to a record what is not in the head of r.
func (r *request) describe(record *runlink.Request) {
	record.Began = r.start.UnixMicro()
	record.Host = r.host()
	record.Site = r.siteName()
}

// resultOfFailure is resultOf for a request that has failed with e.
func (d *dispatcher) resultOfFailure(r *request, o *outcome, e *proxyerr.Error) runport.Result {
	isOpenTunnel := r.opensIntercepted() && r.isAdmitted
	hasDeclinedExit := r.namesExit && o.fate == unimportant // and opens another tunnel
	switch {
	case isOpenTunnel && (e == intercept.ErrAbandoned || r.mayBeIncidental || hasDeclinedExit):
		return r.resultOfUnusedTunnel()
	case isOpenTunnel && o.fate == unimportant: // its client has given up before the handshake, as if we were slow
		return r.resultOf(runlink.Loss{Miss: runlink.MissedGivenUp})
	case o.fate == unimportant && o.rejection == "":
		return runport.Result{}
	}

	result := r.resultOf(o.loss)
	result.NoExit = d.lackOfExit(r, e, o.loss)
	hasClientLeft := e.Result == proxyerr.ResultCanceled && o.loss.Miss != runlink.MissedByCut
	if r.mayBeIncidental && !r.isNeededByPage(o.loss, hasClientLeft) {
		result.Request.IsNoPage = true
	}
	// A client that has left has got only the cause, without the fix.
	if e.Unreached.IsInTLS() && !hasClientLeft {
		result.Request.TLSError = e.Details
	}
	return result
}

// isNeededByPage reports whether a page lacks a part if a browser's request is lost. A browser drops its long polls
// and its reports whenever it leaves a page. Only a read that we have held back might otherwise have been in time.
func (r *request) isNeededByPage(loss runlink.Loss, hasClientLeft bool) bool {
	if !hasClientLeft {
		return !loss.IsPrivate
	}
	isRead := r.asked != nil && r.asked.Method == ""
	return isRead && r.attempts == 0
}

// resultOfUnusedTunnel is for an intercepted tunnel that has ended without a request. A browser opens tunnels to hosts
// that it may never ask, and they are no loss.
func (r *request) resultOfUnusedTunnel() runport.Result {
	if r.mayBeIncidental {
		return runport.Result{}
	}
	result := r.resultOf(runlink.Loss{Miss: runlink.MissedUnasked})
	result.Request.ID = xxhash.Sum64String(r.host())
	result.Request.IsUnique = false
	return result
}

// resultOfResponse is resultOf for a request that has got a response.
func (r *request) resultOfResponse(o *outcome) runport.Result {
	result := r.resultOf(o.loss)
	result.Request.Status = r.status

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
