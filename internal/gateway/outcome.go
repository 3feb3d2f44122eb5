package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/relay"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file gives a request its one outcome, when the request has ended, body included. The recorder copies that into
// the metrics, the statistics, the logs and the run, and decides nothing. So they cannot disagree.
//
// A tunnel and an upgraded connection can last for hours, and hide what they carry. They have their outcome when they
// open. A later request that the gateway notices in a tunnel has one of its own (tunnelcounts.go).

// outcome is what has become of a request.
type outcome struct {
	verdict
	// failure says what went wrong, unless the site's status does. It is "" for a request that is no failure.
	failure string

	// attempt is the last one, or stands for a request that has made none. It is zero if that is in the statistics
	// already, or does not belong there.
	attempt attempt
	// finalFailure is the attempt that has ended the request without a response, if one has.
	finalFailure attempt
	// refusedBy is the rule under which the statistics count a refusal.
	refusedBy v1.Rule
	// rejection is why the request was turned away, if it counts for no site.
	rejection string

	fate fate
	loss runlink.Loss // zero if a site has answered
	// run is zero unless the client is that of a run.
	run runport.Result
}

// verdict is the part of an outcome that the access log shows.
type verdict struct {
	result    proxyerr.Result
	status    int // that the client got, or would get in HTTP; 0 if it left first
	errorKind string
	rule      v1.Rule // that refused the request, if one did
}

// fate is what a request means for its crawl.
type fate uint8

const (
	unimportant fate = iota // its client will not miss a response
	served
	lost
	deferred // its client has asked to be told of a pause, and will send the request again
	unsent   // its command was asked to end; neither the site nor the fleet has failed
)

const (
	// exitDeathTime is how long a proxy that has been killed may still accept connections, after it has closed others.
	exitDeathTime = 250 * time.Millisecond
	// minReadTime tells a client that has been reading a body from one that only wanted to see its head.
	minReadTime = 500 * time.Millisecond
)

// errShutDown is the cause of the context of a request that was still open when the gateway stopped.
var errShutDown = errors.New("the gateway has stopped")

// The failures of a response that has begun. No client sees their text.
var (
	errBrokenOff = &proxyerr.Error{
		Result: proxyerr.ResultTargetError, Kind: "http_response_incomplete", Details: "the response was cut off",
	}
	errExitGone = &proxyerr.Error{
		Result: proxyerr.ResultUpstreamError, Kind: "http_response_incomplete",
		Details: "the exit went away during the response",
	}
	errStoppedMidway = &proxyerr.Error{
		Result: proxyerr.ResultCanceled, Kind: "http_response_incomplete",
		Details: "the gateway stopped during the response",
	}
)

// failed ends a request that the gateway has answered itself, or that was cancelled before any response.
func (d *dispatcher) failed(ctx context.Context, r *request, e *proxyerr.Error) {
	if r.hasOutcome() {
		return
	}
	d.recorder.countSuperseded(r)

	e = r.explainCancel(e)
	o := outcome{verdict: verdict{result: e.Result, status: e.Status, errorKind: e.Kind, rule: e.Rule}}
	o.failure = e.Phrase()
	o.finalFailure = r.finalFailure
	isCanceled := e.Result == proxyerr.ResultCanceled
	if isCanceled {
		o.status = 0
	}

	o.fate = r.fateAfter(e)
	if o.fate != unsent {
		o.place(r, e)
	}
	switch o.fate {
	case unsent:
		o.loss.Miss = runlink.MissedUnsent
	case deferred:
		o.loss.Miss = runlink.MissedInPause
	case lost:
		o.loss = d.lossBy(r, e)
	default:
		o.loss.Miss = runlink.MissedRefused // if it is a rejection
	}
	if r.client.Run != nil {
		if o.fate == lost {
			d.correctForCut(ctx, r, &o)
		}
		o.run = d.resultOfFailure(r, &o, e)
	}
	d.recorder.record(r, &o)
}

// correctForCut changes o if the gateway or the exit has stopped while r awaited its response, so that neither the run
// nor the statistics count an error of the site.
func (d *dispatcher) correctForCut(ctx context.Context, r *request, o *outcome) {
	var blame sitestats.Outcome
	switch {
	case o.result == proxyerr.ResultCanceled && wasShutDown(ctx):
		blame = sitestats.Canceled
		o.failure = "the gateway stopped before the response"
	case o.loss.Miss == runlink.MissedUnanswered && d.isExitGone(ctx, r):
		blame = sitestats.ExitError
		o.failure = cmp.Or(o.finalFailure.failure, o.failure) + ", because the exit has stopped working"
	default:
		return
	}

	if o.finalFailure.outcome == sitestats.SiteError {
		o.finalFailure.outcome = blame
		o.finalFailure.failure = o.failure
	}
	o.loss = runlink.Loss{Miss: runlink.MissedByCut}
}

func wasShutDown(ctx context.Context) bool { return errors.Is(context.Cause(ctx), errShutDown) }

// fateAfter returns the fate of a request that has failed with e.
func (r *request) fateAfter(e *proxyerr.Error) fate {
	isCanceled := e.Result == proxyerr.ResultCanceled
	diedWithCommand := isCanceled && r.wasWaiting() && r.client.Run.IsWindingDown()
	switch {
	case e == admission.ErrWindingDown, diedWithCommand:
		return unsent
	case !r.isPartOfCrawl():
		return unimportant
	case e.Paused && r.failOnPause:
		return deferred
	case !isCanceled:
		return lost
	case r.isAsset && r.purpose != runlink.ForScript && r.waited < minAbandonedWait:
		return unimportant // the browser has left the page, as it usually does before the icon has come
	case r.opensIntercepted() && !r.wasGivenUp(e):
		return unimportant // it was opened in advance, and never used
	default:
		return lost
	}
}

func (r *request) isPartOfCrawl() bool { return r.host() != "" && r.purpose != runlink.ForBrowser }

// place gives a request that has failed with e its one place in the statistics: among the refusals of a rule, among the
// failures of its site, or else among the rejections.
func (o *outcome) place(r *request, e *proxyerr.Error) {
	isCanceled := e.Result == proxyerr.ResultCanceled
	hadNoTurnOrExit := e.Result == proxyerr.ResultLimited || e.Result == proxyerr.ResultNoUpstream
	// Without an attempt, such an error is that of the gateway's fetch of robots.txt.
	isExitsError := e.Result == proxyerr.ResultUpstreamError || e.Result == proxyerr.ResultTargetError
	switch {
	case e.Result == proxyerr.ResultChallenged: // see noteLogin
	case e.Rule != "":
		o.refusedBy = e.Rule
	case e.Paused && r.failOnPause:
		o.refusedBy = v1.RulePause
	case isCanceled && e.Unreached != "", e.Unreached == proxyerr.ForbiddenPort:
		o.attempt = attempt{outcome: sitestats.SiteError, failure: o.failure}
	case isExitsError && r.wasQueued():
		o.attempt = attempt{outcome: outcomeOfFailure(e, false), failure: o.failure}
	case r.site != nil && hadNoTurnOrExit:
		o.attempt = attempt{outcome: sitestats.NotSent, failure: o.failure}
	case r.isCounted:
	case isCanceled && r.attempts > 0:
		o.attempt = attempt{outcome: sitestats.Canceled, exit: r.ticket.Exit()}
	case isCanceled && r.wasQueued():
		o.attempt = attempt{outcome: sitestats.NotSent, failure: o.failure}
	case isCanceled: // a tunnel that was opened in advance, and never used
	default:
		o.rejection = rejectionReason(e)
	}
}

// opened ends the request for a tunnel that is now open.
func (d *dispatcher) opened(r *request) {
	o := outcome{verdict: verdict{result: proxyerr.ResultOK, status: http.StatusOK}, attempt: r.takeAnswer()}
	if !r.opensIntercepted() { // or else the requests inside it count
		o.fate = served
	}
	if r.client.Run != nil && o.fate == served {
		o.run = r.resultOf(o.loss)
	}
	d.recorder.record(r, &o)
}

// answered ends a request whose response has been passed on, as far as end says. err is that of its body.
func (d *dispatcher) answered(ctx context.Context, r *request, end relay.End, err error) {
	o := outcome{verdict: verdict{result: proxyerr.ResultOK, status: r.status}, attempt: r.takeAnswer(), fate: served}
	if o.attempt.outcome > sitestats.OK || r.status == http.StatusRequestTimeout {
		o.fate = lost
		o.loss = r.lossByStatus(o.attempt)
	}

	cut := d.explainEnd(ctx, r, end, err)
	isSuccess := r.status < http.StatusMultipleChoices
	switch {
	case cut != nil && o.fate == served:
		o.cutBy(r, cut)
	case cut != nil: // the status has lost the page already
		o.errorKind = cut.Kind
	case end == relay.ClientLeft && isSuccess && o.fate == served: // of any other response, the status says enough
		o.leftBy(r)
	}

	if !r.isPartOfCrawl() {
		o.fate = unimportant
	}
	if r.client.Run != nil {
		o.run = r.resultOfResponse(&o)
	}
	d.recorder.record(r, &o)
}

// leftBy describes a response whose client has left while it flowed. The client has had enough, unless it was still
// reading after our queue had used up most of its time.
func (o *outcome) leftBy(r *request) {
	o.result = proxyerr.ResultCanceled
	readFor := time.Since(r.start) - r.waited - o.attempt.latency
	isForCrawler := r.client.Run != nil && !r.mayBeIncidental
	if !isForCrawler || readFor < minReadTime || !r.gotTurnTooLate(proxyerr.ErrCanceled) {
		return
	}

	o.fate = lost
	o.loss = lossAfterLateTurn(r)
	o.failure = "the client gave up during the response, after a long wait for its turn"
	o.attempt.outcome = sitestats.Canceled
}

// explainEnd returns what has cut a response off. It returns nil if that is whole, or if its client has had enough.
func (d *dispatcher) explainEnd(ctx context.Context, r *request, end relay.End, err error) *proxyerr.Error {
	switch {
	case end == relay.Whole:
		return nil
	case r.ticket.Refusal() != nil:
		return r.ticket.Refusal()
	case wasShutDown(ctx):
		return errStoppedMidway
	case end == relay.ClientLeft:
		return nil
	case errors.Is(err, upstream.ErrLost):
		return upstream.ErrLost
	case d.isExitGone(ctx, r):
		return errExitGone
	default:
		return errBrokenOff
	}
}

// isExitGone asks r's exit, because a connection ends or falls silent in the same way whether the site or the exit has
// failed. The request has failed either way, and its client learns that exitDeathTime later. If it learned sooner, a
// crawler could end its run before the outcome is recorded.
func (d *dispatcher) isExitGone(ctx context.Context, r *request) bool {
	exit := r.ticket.Exit()
	if exit == nil {
		return false
	}
	<-time.After(exitDeathTime)
	return d.dialer.Ping(context.WithoutCancel(ctx), exit.Proxy) != nil
}

// cutBy turns a response that began well into a loss.
func (o *outcome) cutBy(r *request, cut *proxyerr.Error) {
	o.result = cut.Result
	o.errorKind = cut.Kind
	o.failure = cut.Phrase()
	o.fate = lost
	o.loss.Miss = runlink.MissedByCut

	switch {
	case cut.Rule != "": // neither the site nor the exit has failed
		o.rule = cut.Rule
		o.refusedBy = cut.Rule
		o.loss = r.lossByRule(cut.Rule)
		return
	case cut == errBrokenOff:
		o.attempt.outcome = sitestats.SiteError
		o.loss.Miss = runlink.MissedBrokenOff
	case cut.Result == proxyerr.ResultUpstreamError:
		o.attempt.outcome = sitestats.ExitError
	default:
		o.attempt.outcome = sitestats.Canceled
	}
	o.attempt.failure = o.failure
}

// results returns what o adds to the requests and the losses of its token.
func (o *outcome) results(r *request) v1.Losses {
	switch {
	case o.fate == served:
		return v1.Losses{Requests: 1}
	case o.fate != lost, r.site == nil: // the gateway has turned it away
		return v1.Losses{}
	case o.loss.Rule != "", o.loss.IsPrivate: // it was never to be sent, and must not make the other losses look few
		return v1.Losses{}
	case o.loss.Queue == "", o.loss.IsLate:
		return v1.Losses{Requests: 1}
	case o.loss.Queue == runlink.QueueOfExit:
		return v1.Losses{Requests: 1, WithoutExit: 1}
	default:
		return v1.Losses{Requests: 1, InQueue: 1}
	}
}

// rejectionReason returns what is wrong, and then the fix. A 407 tells its client only the fix.
func rejectionReason(e *proxyerr.Error) string {
	if e == errPrivateTargetOfRun {
		return runlink.PrivateTarget
	}
	switch e.Result {
	case proxyerr.ResultChallenged:
		return "the client sends no login; " + e.Details
	case proxyerr.ResultUnauthorized:
		return "the client's password is missing, is no token, or is a token without the gateway scope; " + e.Details
	default:
		return e.Details
	}
}
