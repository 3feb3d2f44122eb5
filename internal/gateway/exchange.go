package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/sitecert"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/http1"
)

// maxResends is how often a request starts over without a failure for its exit. After that it fails over as usual,
// because the site may be refusing one exit.
const maxResends = 2

// errResend makes failover return without blaming the exit, so that exchange can start over.
var errResend = &proxyerr.Error{Fault: proxyerr.FaultNone, Details: "the request had to be sent again"}

// RoundTrip sends req through an upstream, with failover.
func (h *plainHandler) RoundTrip(req *http.Request) (*http.Response, error) {
	if own := applyMaxForwards(req); own != nil {
		return own, nil
	}
	r := requestOf(req)
	if err := h.checkRobotsPage(r, req); err != nil {
		return nil, err
	}
	body, err := newRequestBody(req, r.ticket, h.transport)
	if err != nil {
		return nil, err
	}
	resp, err := h.exchange(req, body, h.selection(r, req.UserAgent()))
	if err != nil {
		return resp, err
	}
	if !r.signed && r.site.Rule.IsBan(resp.StatusCode) {
		resp = h.afterDenial(req, body, resp)
	}
	// The gateway keeps no connection to the site after such a response, so nothing would close the client's.
	siteCloses := http1.AsksToClose(resp.Header, false) && resp.StatusCode != http.StatusSwitchingProtocols
	if siteCloses && r.overTLS() {
		r.responseHeader.Set("Connection", "close")
	}
	return resp, nil
}

// exchange returns the first response that any upstream of s gets from the site.
func (h *plainHandler) exchange(req *http.Request, body *requestBody, s *balancer.Selection) (*http.Response, error) {
	r := requestOf(req)
	x := &sender{plainHandler: h, req: req, body: body}
	err := h.failover(req.Context(), r, s, x.send)
	for errors.Is(err, errResend) {
		if x.incomplete != nil {
			r.ticket.NotSent() // the issuer may belong to the same site, and need its turn
			r.ticket.BeginWait(admission.ForIssuer)
			h.prober.completeChain(req, x.incomplete)
			r.ticket.EndWait()
		}
		err = h.failover(req.Context(), r, s, x.send)
	}
	if err != nil {
		return nil, err
	}

	body.answered.Store(true)
	resp := x.resp
	resp.Request = req
	exit := r.ticket.Exit()
	rule := r.site.Rule
	r.observe(x.sent, resp)
	x.noteResponseTime(resp)
	if r.path != robots.Path {
		r.ticket.NotePage(resp)
	}
	r.ticket.Answered()
	if resp.StatusCode == http.StatusSwitchingProtocols {
		r.ticket.NoteUpgraded()
	}
	h.recorder.noteResponse(r, resp, time.Since(x.sent))
	if len(rule.BanStatus) > 0 && rule.Serves(resp.StatusCode) {
		h.banWatch.Served(r.destination.Host, exit)
	}
	return resp, nil
}

// observe lets a response pause r's site, or show that it serves requests. sent is when the attempt began.
func (r *request) observe(sent time.Time, resp *http.Response) {
	r.mayBeExitsError = !r.overTLS() && r.site.MayBeExitsError(r.ticket.Exit().ExitID, resp)
	if !r.mayBeExitsError {
		r.site.Observe(r.pausableExit(), sent, resp)
	}
}

// sender makes the attempts of a plain request.
type sender struct {
	*plainHandler
	req        *http.Request
	body       *requestBody
	resends    int
	demanded   upstream.Version
	afterStale bool

	// These describe the latest attempt.
	sent       time.Time
	headSent   time.Time // when it had its connection, and could leave; zero until then
	isSigned   bool      // it has been signed, and sent to the site over TLS
	resp       *http.Response
	incomplete *sitecert.IncompleteChain
}

// send is an upstream.SendFunc.
func (x *sender) send(ctx context.Context, u *upstream.Proxy, l basicauth.Login) (err error) {
	r := requestOf(x.req)
	if !x.body.replayable && !r.overTLS() { // over TLS, opening the tunnel is the check
		x.transport.MakeRoom(r.grant.Name, u)
		if err := x.dialer.Preflight(ctx, u, l, r.destination.Host); err != nil {
			return err
		}
	}
	route := r.siteRoute(x.req)
	route.Proxy = u
	route.Login = l
	route.DemandedVersion = x.demanded
	// A new turn may bring another exit, which a signed request must not get; see signing.go.
	mayBeSigned := r.site.Rule.Sign || botauth.HasSignature(x.req.Header)
	route.IsPaced = r.ticket.HasTurn() && x.body.replayable && !mayBeSigned
	route.Replayable = x.body.replayable
	route.AfterStale = x.afterStale
	route.BeforeSend = func(out *http.Request, version upstream.Version) error { return x.beforeSend(ctx, out, version) }
	if r.overTLS() {
		route.Client = r.client
	}
	out := *x.req
	out.Body = x.body.open()
	x.sent = time.Now()
	x.headSent = time.Time{}
	x.isSigned = false
	x.resp, err = x.transport.Send(ctx, &out, route) //nolint:bodyclose // exchange returns it
	if err != nil && x.body.failed.Load() {
		return errRequestBody
	}
	if err != nil && isUnanswered(ctx, err) {
		x.noteResponseTime(nil)
	}

	err = x.explain(err)
	if err != nil && x.isSigned {
		return x.afterSignedFailure(ctx, r, err)
	}
	return err
}

// isUnanswered reports whether an attempt that has failed with err may have been waiting for the site. It has not if
// its exit has died, or has never reached the site.
func isUnanswered(ctx context.Context, err error) bool {
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	failure := proxyerr.From(err)
	return failure.Fault != proxyerr.FaultUpstream && failure.Unreached == "" && !failure.IsRefusal()
}

// noteResponseTime tells the pacer how long the site has had the whole request. resp is nil if it has not answered.
func (x *sender) noteResponseTime(resp *http.Response) {
	if x.headSent.IsZero() {
		return
	}
	if sent, isWhole := x.body.sentAt(x.headSent); isWhole {
		requestOf(x.req).ticket.NoteResponseTime(time.Since(sent), resp)
	}
}

// explain returns what failover should make of the error of an attempt.
func (x *sender) explain(err error) error {
	resend, ok := errors.AsType[*upstream.ResendError](err)
	if !ok {
		return err
	}
	if !x.body.canRestart() {
		return errBodyNotKept
	}
	requestOf(x.req).committed.Store(false)
	x.demanded = cmp.Or(resend.Version, x.demanded)
	x.incomplete = resend.Chain
	x.afterStale = resend.IsStale
	if x.resends == maxResends {
		return err
	}
	x.resends++
	return errResend
}

func (x *sender) beforeSend(ctx context.Context, out *http.Request, version upstream.Version) error {
	r := requestOf(x.req)
	held, err := r.ticket.AwaitSend(ctx)
	r.waited += held
	if err != nil {
		return err
	}
	x.sent = x.sent.Add(held)
	if r.ticket.ClientLeft() {
		r.ticket.NotSent()
		r.ticket.Cancel()
		return context.Canceled
	}
	r.committed.Store(!x.body.replayable)
	x.body.keeping.Store(version == upstream.HTTP2) // HTTP/1 has no way to declare a request unprocessed
	x.signAttempt(r, out, x.req.Header)
	x.isSigned = r.signed && r.overTLS() // without TLS, a failure may be the exit's own error page
	x.headSent = time.Now()
	return nil
}
