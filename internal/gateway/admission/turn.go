package admission

import (
	"context"
	"errors"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// shortPause is waited out even with Request.FailOnPause, because Retry-After counts in whole seconds.
const shortPause = time.Second

// hopelessWait is how long a request waits for a pause that will outlast SiteWait.
//
// Its 429 must arrive well within the 30 seconds after which most clients give up, or they never learn of the pause.
// But many ignore Retry-After. Answered at once, they would spin, and use up the retries of their whole queue. A run
// holds the requests of such a client once it has recognised it; see longpause.go.
const hopelessWait = 10 * time.Second

// patience is how long a request waits for its site.
type patience struct {
	deadline time.Time
	// giveUpAt, if set, is the time from which a pause beyond the deadline ends the wait.
	giveUpAt time.Time
}

// Next ends the previous attempt, waits until another may go to the site, and returns its upstream.
func (t *Ticket) Next(ctx context.Context, selection *balancer.Selection) (*balancer.Candidate, error) {
	t.endTurn()
	defer t.EndWait()
	t.selection.Store(selection)
	t.choosing.Store(true)
	defer t.choosing.Store(false)
	kind := pacing.NewTunnel // whose handler watches the client, and can tell a close from a half-close
	if !t.request.Tunnel {
		kind = pacing.PlainRequest
		t.waitsToSend.Store(true)
		defer t.waitsToSend.Store(false)
	}

	var wait patience
	for {
		t.BeginWait(ForExit)
		waited, err := t.awaitExit(ctx, selection)
		if err != nil {
			return nil, err
		}
		// After an outage, the requests that have waited need their full time to go at the site's rate.
		if wait.deadline.IsZero() || waited {
			wait = t.newPatience()
		}
		turn, err := t.awaitTurn(ctx, kind, wait)
		if isExtended := t.extendForPause(&wait, err); isExtended {
			continue
		}
		if err != nil {
			return nil, err
		}
		if turn.Waited() && selection.WatchOutage() != nil {
			turn.Cancel()
			continue
		}

		unpaused := t.controller.pacer.NextUnpause()
		exit, err := t.claimExit(selection, kind)
		if err == nil {
			// The time of an earlier attempt is no wait: at a silent host, the client's timeout holds as it does without us.
			if isFirstAttempt := t.Exit() == nil; isFirstAttempt || turn.Waited() {
				t.sendAheadAtTurn()
			}
			turn.NoteTaken()
			t.turn = turn
			t.exit.Store(exit)
			t.keepPoolAwake()
			return exit, nil
		}
		turn.Cancel()

		if rest, resting := errors.AsType[balancer.RestingError](err); resting {
			err = t.awaitRest(ctx, time.Duration(rest), wait, unpaused)
		} else if availability, _ := selection.Available(); availability == balancer.None {
			err = nil // the last exit went during the wait, and a Pool may bring another
		}
		if isExtended := t.extendForPause(&wait, err); isExtended {
			continue
		}
		if err != nil {
			return nil, err
		}
	}
}

func (t *Ticket) claimExit(selection *balancer.Selection, kind pacing.Kind) (*balancer.Candidate, error) {
	if err := t.checkRules(); err != nil {
		return nil, err
	}
	exit, err := selection.Next()
	if err != nil {
		return nil, err
	}
	if t.tokenHasLost(exit) {
		t.Cancel()
		return nil, context.Canceled
	}
	if rest := t.request.Site.claim(exit.ExitID, kind); rest > 0 { // another request has picked it too
		return nil, balancer.RestingError(rest)
	}
	return exit, nil
}

// tokenHasLost reports whether an edit of the token has ruled out an exit since the request arrived. The selection
// knows only the token as it was, and Controller.Review would notice the edit after the request had been sent.
func (t *Ticket) tokenHasLost(exit *balancer.Candidate) bool {
	grant := CurrentGrant(t.controller.opts.Tokens, t.request.Grant)
	if grant == t.request.Grant {
		return false
	}
	return grant == nil || !exit.VisibleTo(grant)
}

func (t *Ticket) pacingRequest(kind pacing.Kind) pacing.Request {
	site := t.request.Site.Current()
	r := site.request(pacing.Client{Token: t.request.Grant.Name, Addr: t.conn.Addr, Run: t.conn.Run.ID()}, kind)
	r.Arrived = t.arrival(kind)
	r.TurnRestartsReads = t.ahead.client != nil
	if r.Limits.FollowsResponseTime {
		r.Path = pacing.PathOf(site.host, t.request.Path)
	}
	if t.request.Asset && len(site.pace.assetRates) > 0 {
		r.Limits.Rates = site.pace.assetRates
	}
	if t.failOnPause {
		r.MaxPause = shortPause
	}
	return r
}

// awaitTurn returns a turn at the site, unless the client has left by then.
func (t *Ticket) awaitTurn(ctx context.Context, kind pacing.Kind, wait patience) (*pacing.Turn, error) {
	t.latestWait.begin(ForTurn)
	acquire := func() (*pacing.Turn, error) {
		r := t.pacingRequest(kind)
		r.GiveUpAt = wait.giveUpAt
		return t.controller.pacer.Acquire(ctx, r, wait.deadline)
	}
	turn, err := acquire()
	for errors.Is(err, pacing.ErrOutdated) {
		turn, err = acquire()
	}
	if turn.Waited() || err != nil {
		t.noteHeld()
	}
	if timeout, ok := errors.AsType[*pacing.TimeoutError](err); ok {
		return nil, t.blameSlowdown(blameDelay(t.turnTimedOut(timeout), t.pacingRequest(kind).Limits))
	}
	if err != nil {
		t.noteGiveUp(ctx, kind)
		return nil, err
	}
	if turn.Waited() && t.waitsToSend.Load() {
		t.cancelIfClientLeft()
	}
	if ctx.Err() != nil {
		t.noteGiveUp(ctx, kind)
		turn.Cancel()
		return nil, ctx.Err()
	}
	return turn, nil
}

// HasTurn reports whether the attempt has needed a turn at its site.
func (t *Ticket) HasTurn() bool { return t.turn != nil }

// Answered records that the site has responded to the attempt. Call Site.Observe first, or the next turn would
// start before the pause that the response asks for.
func (t *Ticket) Answered() {
	t.turn.Answer()
	// The client's next request can arrive before Release, and must not pass for a second worker. A tunnel's requests
	// cannot be counted, so it is one for as long as it is open.
	if !t.request.Tunnel {
		t.endWork()
	}
}

// ErrPausedMeanwhile means that an attempt must not send its request, and needs another turn.
var ErrPausedMeanwhile = &proxyerr.Error{Fault: proxyerr.FaultNone, Details: "the site was paused during the attempt"}

// AwaitSend returns once an attempt that has its connection may send its request, and how long that has taken; see
// pacing.Turn.BookSend. It fails with ErrPausedMeanwhile if the site has asked for a pause since the turn began. After
// a failure, the turn does not count.
func (t *Ticket) AwaitSend(ctx context.Context) (held time.Duration, _ error) {
	held = t.turn.BookSend()
	if held > 0 {
		t.BeginWait(ForTurn)
		defer t.EndWait()
		if err := sleep.For(ctx, held); err != nil {
			t.NotSent()
			return 0, err
		}
		t.sendAheadAtTurn()
	}
	if t.request.Site.Paused(t.Exit().ExitID) > 0 {
		t.NotSent()
		return held, ErrPausedMeanwhile
	}
	return held, nil
}

// NotSent records that the attempt has not reached the site, so that it does not count towards the rate.
func (t *Ticket) NotSent() {
	t.turn.Cancel()
	t.turn = nil
}

func (t *Ticket) endTurn() {
	t.turn.Release()
	t.turn = nil
}

// awaitRest waits for a rest to end, or for as long as wait allows. Past that, it fails with what remains.
// unpaused must have been obtained before rest, or a pause that is lifted in between would be waited out.
func (t *Ticket) awaitRest(ctx context.Context, rest time.Duration, wait patience, unpaused <-chan struct{}) error {
	t.NoteRest()
	left := time.Until(wait.deadline)
	if rest > left && !wait.giveUpAt.IsZero() {
		left = min(left, time.Until(wait.giveUpAt))
	}
	tooLong := t.failOnPause && rest > shortPause
	if left <= 0 || tooLong {
		return t.turnTimedOut(&pacing.TimeoutError{Paused: true, RetryAfter: rest})
	}
	select {
	case <-time.After(min(rest, left)):
	case <-unpaused:
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (t *Ticket) turnTimedOut(timeout *pacing.TimeoutError) *proxyerr.Error {
	details := "too many requests are waiting for this site; " +
		"slow down, or raise its limits in gateway.sites or gateway.siteRate"
	if timeout.Paused {
		details = "the site has asked for fewer requests; wait for the time in Retry-After"
		// The Scrapy middleware of releases up to 0.8.0, which sets FailOnPause, knows a pause only by those first words.
		if !t.request.FailOnPause && t.request.Site.ErrorStatus() != 0 {
			details = "the site has answered with server errors, so it is paused; wait for the time in Retry-After"
		}
	}
	e := proxyerr.TooManyRequests(details)
	e.RetryAfter = timeout.RetryAfter
	e.Paused = timeout.Paused
	return e
}
