package gateway

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// plainHTTP forwards the requests that the gateway can read: those for http:// URLs, and those inside
// intercepted tunnels.
type plainHTTP struct {
	gateway   *Gateway
	forwarder *relay.Forwarder
}

type requestKey struct{}

func requestOf(req *http.Request) *request {
	r, _ := req.Context().Value(requestKey{}).(*request)
	return r
}

func newPlainHTTP(g *Gateway) *plainHTTP {
	p := &plainHTTP{gateway: g}
	p.forwarder = &relay.Forwarder{
		Transport: p, ModifyResponse: p.addProxyStatus, ErrorHandler: p.fail,
		IdleTimeout: g.opts.Limits.IdleTimeout, HalfCloseTimeout: g.opts.Limits.HalfCloseTimeout,
		Count: func(req *http.Request, sent, received int64) { g.countBytes(requestOf(req), sent, received) },
	}
	return p
}

// admitFunc authenticates and admits a request. It leaves req with an absolute URL.
type admitFunc func(ctx context.Context, r *request, req *http.Request) error

// serve forwards req for a client, if admit allows it.
func (p *plainHTTP) serve(w http.ResponseWriter, req *http.Request, proto protocol, c *clientconn.Conn, admit admitFunc) {
	ctx, r := newRequest(req.Context(), proto, c)
	defer p.gateway.finish(ctx, r)
	req = req.WithContext(context.WithValue(ctx, requestKey{}, r))
	req.URL = new(*req.URL)
	if err := admit(ctx, r, req); err != nil {
		closeAfterResponse(w, clientconn.LingerTimeout)
		p.fail(w, req, err)
		return
	}
	// Unlike closing an idle connection, this cannot cross the client's next request. An upgrade has its
	// own Connection header.
	if (p.gateway.active.slots.wanted(c) || p.gateway.stopping.Load()) && req.Header.Get("Upgrade") == "" {
		w.Header().Set("Connection", "close")
	}
	// Upstreams disagree on hosts such as 010.0.0.1, so send the one that passed the filter.
	if !strings.EqualFold(strings.TrimSuffix(req.URL.Hostname(), "."), r.target.Host) {
		req.URL.Host = strings.TrimSuffix(r.target.String(), ":80")
	}
	p.forwarder.ServeHTTP(w, req)
	mayHaveUnreadBody := req.ProtoMajor == 1 && r.sent.Load() != req.ContentLength
	if mayHaveUnreadBody && r.result != proxyerr.ResultBadRequest && w.Header().Get("Connection") == "close" {
		c.DiscardUploadOnClose()
	}
}

// admitProxyRequest is the admitFunc for a request that is addressed to the gateway as a proxy.
func (g *Gateway) admitProxyRequest(ctx context.Context, r *request, req *http.Request) error {
	if req.URL.Scheme != upstream.SchemeHTTP {
		return proxyerr.BadRequest("this is a forward proxy: send CONNECT host:port, or a request for an absolute http:// URL")
	}
	if err := g.authenticateHTTP(r, req); err != nil {
		return err
	}
	return g.admit(ctx, r, req.URL.Host)
}

func (p *plainHTTP) fail(w http.ResponseWriter, req *http.Request, err error) {
	e := requestOf(req).explain(err)
	p.gateway.record(requestOf(req), e)
	e.Respond(w)
}

func (p *plainHTTP) addProxyStatus(resp *http.Response) error {
	r := requestOf(resp.Request)
	p.gateway.record(r, nil)
	m := r.exit.Load()
	if m == nil { // the gateway's own response
		return nil
	}
	// A site that forged our entry could get another exit reported as banned.
	others := slices.DeleteFunc(resp.Header["Proxy-Status"], func(s string) bool { return strings.Contains(s, proxyerr.ProxyName) })
	resp.Header["Proxy-Status"] = append(others, proxyStatus(m))
	return nil
}

// RoundTrip sends req through an upstream, with failover.
func (p *plainHTTP) RoundTrip(req *http.Request) (resp *http.Response, err error) {
	if own := applyMaxForwards(req); own != nil {
		return own, nil
	}
	body, err := newRequestBody(req)
	if err != nil {
		return nil, err
	}
	r := requestOf(req)
	resp, err = p.exchange(r, req, body)
	if err != nil || !r.visit.rule.IsBan(resp.StatusCode) {
		return resp, err
	}
	return p.afterRefusal(r, req, body, resp), nil
}

// afterRefusal handles a response with a ban's status, and returns the response for the client. If the
// request cannot be repeated through another exit, that is the same one.
func (p *plainHTTP) afterRefusal(
	r *request, req *http.Request, body *requestBody, refusal *http.Response,
) *http.Response {
	g, first := p.gateway, r.exit.Load()
	if !r.visit.rule.RetryBanned || !body.replayable || g.awaitSiteRate(req.Context(), &r.visit, r.target) != nil {
		g.recordRefusal(r, first, req, false)
		return refusal
	}
	r.refusedBy = first
	resp, err := p.exchange(r, req, body)
	if err != nil {
		r.exit.Store(first)
		g.recordRefusal(r, first, req, false)
		return refusal
	}
	_ = refusal.Body.Close()
	if r.visit.serves(resp.StatusCode) { // otherwise the page is forbidden for both, which says nothing of either
		g.recordRefusal(r, first, req, true)
	}
	return resp
}

// exchange returns the first response that any upstream gets from the site.
func (p *plainHTTP) exchange(r *request, req *http.Request, body *requestBody) (resp *http.Response, err error) {
	var sent time.Time
	r.userAgent = req.UserAgent()
	err = p.gateway.failover(req.Context(), r, func(ctx context.Context, u *upstream.Proxy, l basicauth.Login) (err error) {
		if !body.replayable && !r.overTLS() { // over TLS, opening the tunnel is the check
			if err := p.gateway.dialer.Preflight(ctx, u, l, r.target.Host); err != nil {
				return err
			}
		}
		out := *req
		out.Body, sent = body.open(), time.Now()
		resp, err = p.gateway.transport.Send(ctx, &out, r.route(u, l, body.replayable)) //nolint:bodyclose // returned to the caller
		if err != nil && body.failed.Load() {
			return errRequestBody
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	g, m := p.gateway, r.exit.Load()
	g.observeRateLimit(&r.visit, r.target.Host, m, sent, resp)
	r.visit.turn.Answer()
	g.countAttempt(r, m, r.visit.outcomeOfResponse(resp), time.Since(sent))
	if len(r.visit.rule.BanStatus) > 0 && r.visit.serves(resp.StatusCode) {
		g.banWatch.reset(r.target.Host, m.ExitID)
	}
	return resp, nil
}
