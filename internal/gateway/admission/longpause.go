package admission

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// This file lets the requests of a run wait for a pause that outlasts SiteWait. Package runport decides when they may.

// beginWork counts the request as one of its crawler's workers. Assets do not count, because a browser loads dozens at
// once for one page. Nor does an intercepted tunnel, because the requests inside it do.
func (t *Ticket) beginWork() {
	r := t.request
	opensIntercepted := r.InterceptedHost != "" && r.Path == ""
	run := t.conn.Run
	if run == nil || r.Asset || opensIntercepted {
		return
	}
	// A relayed tunnel is never held, because the gateway cannot see whether its site serves the run.
	if !r.Tunnel && !run.KnowsSite(r.Site.Name) {
		run.NoteFirstRequest(r.Site.Name, r.Site.pauseCause().IsPaused)
	}
	t.worker = run.BeginWork(r.Site.Name, r.ClientKind, r.Page)
}

func (t *Ticket) endWork() {
	t.worker.End()
	t.worker = nil
}

// NotePage records the site's response to a client's request for anything but robots.txt, which many sites serve even
// to a crawler that they block.
func (t *Ticket) NotePage(resp *http.Response) {
	run := t.conn.Run
	if run == nil {
		return
	}
	site := t.request.Site.Current()
	retryAfter, _ := RateLimitOf(site.Rule, resp, time.Now())
	switch {
	case retryAfter > 0:
		t.worker.NoteRetryAfter(retryAfter)
	case isPage(resp.StatusCode):
		run.NoteServed(site.Name)
	}
}

// isPage leaves out redirects and 404. A site that blocks a crawler often still sends those, as from http to https.
func isPage(status int) bool {
	return status < http.StatusMultipleChoices || status == http.StatusNotModified
}

// mayBeHeld is false for a fetch of robots.txt, for which other clients may be waiting. Its client is held instead; see
// OutwaitPause.
func (t *Ticket) mayBeHeld() bool {
	return t.conn.Run != nil && !t.request.FailOnPause && !t.outlivesClient
}

// holdsThroughPause reports whether the request should wait for its site's pause, of which so much is left. A site that
// has asked for more time than the gateway gives it would only refuse the request again, whichever run it has asked.
func (t *Ticket) holdsThroughPause(left time.Duration) bool {
	site := t.request.Site.Current()
	if site.pauseCause().IsCapped {
		return false
	}
	return t.conn.Run.HoldsThroughPause(site.Name, t.request.ClientKind, left)
}

// newPatience returns how long the request may wait for its turn, counted from now.
func (t *Ticket) newPatience() patience {
	now := time.Now()
	wait := patience{deadline: now.Add(t.controller.limits().SiteWait), giveUpAt: now.Add(hopelessWait)}
	if !t.mayBeHeld() {
		return wait
	}
	// A pause that ends just before the deadline would otherwise leave no time for the queue that has built up.
	if left := t.request.Site.Paused(""); left > 0 && t.holdsThroughPause(left) {
		wait.deadline = wait.deadline.Add(left)
	}
	return wait
}

// holdsInsteadOf reports whether err is the gateway's 429 for a pause that the request should wait for, and returns
// what is left of that pause. Otherwise the client must get err.
func (t *Ticket) holdsInsteadOf(err error) (left time.Duration, holds bool) {
	refusal, ok := errors.AsType[*proxyerr.Error](err)
	if !ok || !refusal.Paused || !t.mayBeHeld() {
		return 0, false
	}
	left = refusal.RetryAfter
	if t.holdsThroughPause(left) {
		return left, true
	}
	t.worker.NoteRefused(left)
	return 0, false
}

// extendForPause makes SiteWait begin again at the end of the pause, if the request is held through it.
func (t *Ticket) extendForPause(wait *patience, err error) (isExtended bool) {
	left, holds := t.holdsInsteadOf(err)
	if holds {
		wait.deadline = time.Now().Add(left + t.controller.limits().SiteWait)
	}
	return holds
}

// OutwaitPause is for a request whose robots.txt could not be fetched during a pause of its site. It returns refusal if
// the request is not held. Otherwise it returns nil when the fetch is worth another try, or else the error of ctx.
func (t *Ticket) OutwaitPause(ctx context.Context, refusal *proxyerr.Error) error {
	unpaused := t.controller.pacer.NextUnpause()
	left, holds := t.holdsInsteadOf(refusal)
	if !holds {
		return refusal
	}
	return t.awaitRest(ctx, left, patience{deadline: time.Now().Add(left)}, unpaused)
}
