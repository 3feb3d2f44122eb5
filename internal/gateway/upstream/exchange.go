package upstream

import (
	"context"
	"errors"
	"net/http"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/sitecert"
	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// ResendError is a failure for which the proxy is not to blame, and after which another attempt is likely to work.
// That attempt is safe whatever the method: the site has not processed the request, or it may be sent twice.
//
// The Transport leaves that attempt to the caller, because each attempt needs a turn at the site.
type ResendError struct {
	Failure *proxyerr.Error // for the client, if there is no other attempt
	// Version, if it is not 0, is the Route.DemandedVersion of the next attempt.
	Version Version
	// Chain, if set, must be completed first.
	Chain *sitecert.IncompleteChain
	// IsStale is set if a connection from the pool has failed the request, or any has been lost. See Route.AfterStale.
	IsStale bool
}

func (e *ResendError) Error() string { return e.Failure.Error() }
func (e *ResendError) Unwrap() error { return e.Failure }

// errStaleConn means that a connection from the pool would not take a request, which may be sent once more.
var errStaleConn = errors.New("the connection has ended")

var errNoLongerInsecure = proxyerr.AttemptError(proxyerr.FaultNone, "tls_certificate_error",
	"insecure: true was removed from the site's rule while the request was waiting; retry")

// exchange is one attempt of a request.
type exchange struct {
	*Transport
	req *http.Request
	to  *Route

	offered  Version
	demanded bool // the site needs that version
	insecure bool // what Route.Insecure has said at the start

	reuse   bool // it may take a connection that is already open
	isRerun bool // the first run has failed with errStaleConn
}

// Send makes one attempt of req, and returns the site's response. The caller must close its body.
func (t *Transport) Send(ctx context.Context, req *http.Request, to Route) (*http.Response, error) {
	filter := t.dialer.filterAt(to.Proxy)
	x := &exchange{Transport: t, req: to.withProxyFields(req, filter), to: &to}
	x.reuse = to.mayShare(req) && !to.AfterStale
	x.offered, x.demanded = t.demands.choose(req, &to)
	x.insecure = to.isInsecure()
	resp, err := x.run(ctx)
	if errors.Is(err, errStaleConn) {
		resp, err = x.run(ctx)
	}
	if err != nil && to.endsAtProxy() && ctx.Err() == nil {
		t.giveWayAfter(to.Proxy, err)
	}
	if err != nil {
		return nil, err
	}
	if to.TLSName != "" {
		if x.insecure { // only then can the proxy have forged the response
			redactLogin(resp, to.Login)
		}
		return resp, nil
	}
	if filter != nil && refusesName(resp) {
		_ = resp.Body.Close()
		return nil, ErrPrivateName
	}
	if to.endsAtProxy() || resp.StatusCode == http.StatusProxyAuthRequired {
		if failure := errorPage(resp, to.Login); failure != nil {
			_ = resp.Body.Close()
			t.giveWayAfter(to.Proxy, failure)
			return nil, t.dialer.explainDenial(ctx, to.Proxy, to.Login, to.Proxy.portUse(to.Target.Port, true), failure)
		}
	}
	redactLogin(resp, to.Login)
	return resp, nil
}

// run sends the request once.
func (x *exchange) run(ctx context.Context) (*http.Response, error) {
	c, err := x.acquire(ctx)
	if err != nil {
		return nil, err
	}
	err = ctx.Err() // the connection would write the request first
	if err == nil && x.to.BeforeSend != nil {
		err = x.to.BeforeSend(x.req, c.version())
	}
	if err == nil && x.insecure && !x.to.isInsecure() {
		err = &ResendError{Failure: errNoLongerInsecure}
	}
	if err != nil {
		c.Release() // the reservation
		x.release(c)
		return nil, err
	}

	if x.to.Client != nil {
		x.pool.addClient(c, x.to.Client)
	}
	isReused := c.requests.Add(1) > 1
	resp, err := relay.SendWhole(ctx, x.req, func(ctx context.Context, req *http.Request) (*http.Response, error) {
		return c.send(ctx, req, x.to)
	})
	if err != nil {
		x.release(c)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return nil, x.explain(c, err)
	}
	if resp.StatusCode != http.StatusSwitchingProtocols {
		resp.Body = &explainedBody{ReadCloser: resp.Body, socket: c.socket}
	}
	if x.to.TLSName != "" {
		x.dialer.watchEnd(ctx, resp, c.socket)
	}
	relay.OnEnd(resp, func() { x.release(c) })
	if isReused && !x.isRerun && relay.RejectsConnection(resp) {
		x.pool.retire(c)
		_ = resp.Body.Close()
		return nil, x.repeat(c, errRefusedBySite)
	}
	if err := x.checkVersion(c, resp); err != nil {
		_ = resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

// repeat is prepareRerun for a request that the site may have received. Under a limit, its repeat needs a turn.
func (x *exchange) repeat(c *conn, failure *proxyerr.Error) error {
	if x.to.IsPaced {
		return &ResendError{Failure: failure, IsStale: true}
	}
	return x.prepareRerun(c)
}

// prepareRerun returns errStaleConn. An HTTP/1 request then opens a new connection, because if one idle connection
// has been closed, the older ones probably have too.
func (x *exchange) prepareRerun(c *conn) error {
	x.isRerun = true
	x.reuse = c.isHTTP2()
	return errStaleConn
}

// explain returns the error for an exchange that has failed on c.
func (x *exchange) explain(c *conn, err error) error {
	if relay.IsLost(c.socket) {
		if x.to.Replayable || relay.Repeatable(x.req) {
			return &ResendError{Failure: ErrLost, IsStale: true}
		}
		return ErrLost
	}

	failure := exchangeError(err, x.to)
	unanswered, ok := errors.AsType[*unansweredError](err)
	if !ok {
		return failure
	}
	if !unanswered.unprocessed && !relay.Repeatable(x.req) {
		return failure
	}
	other := x.otherVersion(c.version())
	switch {
	case unanswered.wrongVersion && other != 0:
		return &ResendError{Failure: failure, Version: other}
	case unanswered.connectionEnded && c.requests.Load() > 1 && !x.isRerun:
		if unanswered.unprocessed {
			return x.prepareRerun(c)
		}
		return x.repeat(c, failure)
	case unanswered.refused:
		return &ResendError{Failure: errRefusedBySite}
	default:
		return failure
	}
}

// checkVersion returns a *ResendError if resp demands another version of HTTP. Applications also use those statuses
// for errors of their own, so they do not show that a POST went unprocessed.
func (x *exchange) checkVersion(c *conn, resp *http.Response) error {
	if !refusesVersion(resp) {
		if c.version() == x.to.DemandedVersion {
			x.demands.confirm(x.to)
		}
		return nil
	}
	triedBoth := x.to.DemandedVersion != 0
	if other := x.otherVersion(c.version()); other != 0 && !triedBoth && relay.Repeatable(x.req) {
		return &ResendError{Failure: errRefusedBySite, Version: other}
	}
	return nil
}

// otherVersion returns the version to try after one has failed, or 0 if there is none.
func (x *exchange) otherVersion(failed Version) Version {
	siteLacksHTTP2 := x.offered == HTTP2 && failed == HTTP1
	switch {
	case siteLacksHTTP2, !x.to.mayUseHTTP2(x.req):
		return 0
	case failed == HTTP2:
		return HTTP1
	default:
		return HTTP2
	}
}

// exchangeError classifies a failed exchange. Once a tunnel is open, a broken connection is the site's doing.
func exchangeError(err error, to *Route) *proxyerr.Error {
	failure := proxyerr.From(err)
	problem, _ := errors.AsType[http1.SyntaxError](err)
	switch {
	case to.endsAtProxy(), errors.As(err, new(*proxyerr.Error)), failure.Fault != proxyerr.FaultUnclear:
		return failure.WithHint(string(problem))
	case isTLSAlert(err):
		return lateAlertError(err, to.TLSName)
	default:
		return errNoResponse.WithHint(string(problem))
	}
}
