package gateway

import (
	"context"
	"errors"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// minAbandonedWait tells a client's timeout from a client that no longer wants the response.
const minAbandonedWait = 2 * time.Second

// failover calls send until an attempt succeeds or r cannot be repeated. If its attempts have failed only for want of a
// working exit, r starts over, and waits for one as a new request would.
func (d *dispatcher) failover(
	ctx context.Context, r *request, selection *balancer.Selection, send upstream.SendFunc,
) error {
	defer d.countUndecided(r, sitestats.ExitError) // no attempt has shown the site to be at fault
	for {
		isHeld, err := d.tryHost(ctx, r, selection, send)
		if err == nil {
			return nil
		}
		failure, isClassified := errors.AsType[*proxyerr.Error](err)
		if !isClassified {
			return err
		}
		if !isHeld && !d.shouldStartOver(ctx, r, selection, failure) {
			return err
		}
		if r.isOwn { // see checkRobots
			return failure.AsOutage()
		}

		if err := r.awaitRestart(ctx, failure.AsOutage()); err != nil {
			return err
		}
		if r.recheckRobots != nil { // the exits to which it has limited r may be gone
			if err := d.checkRobots(ctx, r, r.recheckRobots); err != nil {
				return err
			}
		}
		selection.StartOver(r.robotsPass.Only)
	}
}

// shouldStartOver reports whether tryExits has failed because r's exits have, and r can still go through another.
func (d *dispatcher) shouldStartOver(
	ctx context.Context, r *request, selection *balancer.Selection, failure *proxyerr.Error,
) bool {
	hasWaitedInVain := failure.ExitsDown
	if hasWaitedInVain || ctx.Err() != nil || r.committed.Load() {
		return false
	}
	if failure.Fault != proxyerr.FaultNone {
		return selection.ExitsFailed(ctx)
	}
	if failure.Result != proxyerr.ResultNoUpstream {
		return false
	}
	if r.recheckRobots == nil || selection.IsRetry() {
		return selection.ExitsFailed(ctx)
	}
	// The exits that robots.txt has allowed r may have been replaced while it waited.
	fetcher := &robotsFetcher{dispatcher: d, waiting: r}
	return fetcher.hasWorkingExit(nil)
}

func (r *request) awaitRestart(ctx context.Context, cause *proxyerr.Error) error {
	defer r.addWait(time.Now())
	return r.ticket.AwaitRestart(ctx, cause)
}

// tryHost is tryExits, unless r must wait until it is known whether its host or the exits' network is down. It then
// makes no attempt, and returns the host's latest failure.
func (d *dispatcher) tryHost(
	ctx context.Context, r *request, selection *balancer.Selection, send upstream.SendFunc,
) (isHeld bool, _ error) {
	if failure := selection.WatchNetwork(); failure != nil {
		return true, failure
	}
	err := d.tryExits(ctx, r, selection, send)
	if failure, isClassified := errors.AsType[*proxyerr.Error](err); isClassified && failure.Unreached != "" {
		selection.DoubtHost(failure)
	}
	if err != nil && selection.HasFailedTrial() { // the wait is no longer short, so the statistics must show it
		d.countUndecided(r, sitestats.ExitError)
	}
	return false, err
}

// tryExits calls send with one upstream after another, until one succeeds or r cannot be repeated.
func (d *dispatcher) tryExits(
	ctx context.Context, r *request, selection *balancer.Selection, send upstream.SendFunc,
) error {
	exit, err := r.nextExit(ctx, selection)
	if err != nil {
		return err
	}
	var last proxyerr.Error
	for {
		r.attempts++
		r.isCounted = false
		start := time.Now()
		failure := d.dialer.Attempt(ctx, exit.Proxy, &r.committed, send)
		if failure == nil {
			r.servedBy = exit
			selection.Succeeded(exit, !r.protocol.isTunnel())
			return nil
		}
		if refusal := r.ticket.Refusal(); refusal != nil { // a rule has cut the attempt short
			return refusal
		}
		if failure == admission.ErrPausedMeanwhile {
			r.attempts--
			exit, err = r.nextExit(ctx, selection)
			if err != nil {
				return err
			}
			continue
		}
		if failure == upstream.ErrPrivateName {
			r.ticket.NotSent()
			return r.privateTargetError()
		}

		r.ticket.NoteFailedAttempt(ctx)
		if ctx.Err() != nil {
			d.recordCancel(r, selection, failure, time.Since(start))
			return failure
		}
		if failure.Fault == proxyerr.FaultNone {
			r.noteFailure(failure.Phrase())
			return failure
		}
		d.recordFailure(r, selection, failure)
		last = failureToReport(last, failure, exit.Name)

		step := stepAfter(failedAttempt{
			failure:     failure,
			isCommitted: r.committed.Load(),
			mayRetry:    selection.MayRetry(),
			hasUntried:  selection.HasUntried(),
		})
		if step.refundsTurn {
			r.ticket.NotSent()
		}
		if !step.triesAnotherExit {
			return &last
		}

		exit, err = r.nextExit(ctx, selection)
		if refusal := admission.RefusalIn(err); refusal != nil {
			return refusal
		}
		if err != nil {
			return &last
		}
		d.recorder.metrics.failovers.Inc()
	}
}

// recordCancel records an attempt whose client has left. If the client has waited long for a response, the exit or the
// site may be hanging.
func (d *dispatcher) recordCancel(
	r *request, selection *balancer.Selection, failure *proxyerr.Error, waited time.Duration,
) {
	if waited < min(minAbandonedWait, d.settings.limits().AttemptTimeout) {
		r.noteFailure(failure.Phrase())
		return
	}
	selection.Abandoned(r.ticket.Exit(), r.overTLS())
	r.noteAbandoned(waited)
}

// recordFailure tells the balancer and the statistics that r's latest attempt has failed.
func (d *dispatcher) recordFailure(r *request, selection *balancer.Selection, failure *proxyerr.Error) {
	exit := r.ticket.Exit()
	ejected := selection.Failed(exit, failure, r.committed.Load())
	if failure.Unreached == proxyerr.ForbiddenPort { // outcome.place counts the request, unless another exit takes it
		r.noteFailure(failure.Phrase())
		r.isCounted = true
		return
	}
	mayBeOffline := selection.NoteOffline(exit, failure)
	outcome := outcomeOfFailure(failure, ejected)
	if mayBeOffline {
		outcome = sitestats.ExitError
	}
	if outcome == sitestats.SiteError {
		d.countUndecided(r, sitestats.SiteError)
	}

	// During an outage, a request can fail in the same way many times. That is listed and counted once.
	if outcome == sitestats.ExitError && selection.HasStartedOver() && r.hasFailedWith(failure.Phrase()) {
		r.isCounted = true
		return
	}
	r.noteFailure(failure.Phrase())
	if mayBeOffline && !r.isOwn {
		r.isCounted = true
		r.undecided = append(r.undecided, undecidedAttempt{exit: exit, phrase: failure.Phrase()})
		return
	}
	if r.committed.Load() { // no attempt will follow
		r.finalFailure = r.takeFailure(outcome)
		return
	}
	d.recorder.countAttempt(r, r.takeFailure(outcome))
}

// undecidedAttempt has failed either through its site's fault, or because its exit has lost its network. It is counted
// once a later attempt has shown which.
type undecidedAttempt struct {
	exit   *balancer.Candidate
	phrase string
}

func (d *dispatcher) countUndecided(r *request, outcome sitestats.Outcome) {
	for _, a := range r.undecided {
		d.recorder.countAttempt(r, attempt{exit: a.exit, outcome: outcome, failure: a.phrase})
	}
	r.undecided = nil
}

// nextExit waits until another attempt may go to r's site, and returns its upstream.
func (r *request) nextExit(ctx context.Context, selection *balancer.Selection) (*balancer.Candidate, error) {
	defer r.addWait(time.Now())
	return r.ticket.Next(ctx, selection)
}

func (r *request) addWait(since time.Time) { r.waited += time.Since(since) }
