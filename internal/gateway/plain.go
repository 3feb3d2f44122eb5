package gateway

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/banwatch"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/http1/h1server"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// plainHandler forwards the requests that the gateway can read: those for http:// URLs, and those inside
// intercepted tunnels.
type plainHandler struct {
	*dispatcher
	forwarder relay.Forwarder // without its timeouts
	banWatch  *banwatch.Watch
	stopping  *atomic.Bool
}

type requestKey struct{}

func requestOf(req *http.Request) *request {
	r, _ := req.Context().Value(requestKey{}).(*request)
	return r
}

func newPlainHandler(d *dispatcher, watch *banwatch.Watch, stopping *atomic.Bool) *plainHandler {
	h := &plainHandler{dispatcher: d, banWatch: watch, stopping: stopping}
	h.forwarder = relay.Forwarder{
		Transport:      h,
		ModifyResponse: h.prepareResponse,
		ErrorHandler:   h.fail,
		SinceHeld:      func(req *http.Request) time.Duration { return requestOf(req).ticket.SinceHeldForSite() },
		ResponseEnded: func(req *http.Request, end relay.End, err error) {
			r := requestOf(req)
			r.isSaved = r.saving.End()
			d.answered(req.Context(), r, end, err)
		},
		Count: func(req *http.Request, sent, received int64) {
			d.recorder.countBytes(requestOf(req), sent, received)
		},
	}
	return h
}

// serveProxyRequest serves a request that is addressed to the gateway as a proxy.
func (h *plainHandler) serveProxyRequest(w http.ResponseWriter, req *http.Request) {
	ctx, r := h.begin(req.Context(), protocolHTTP, clientconn.FromContext(req.Context()))
	defer h.finish(ctx, r)
	r.requested = req.URL.Host
	req = withRequest(ctx, req, r)

	// Some clients leave TLS to their proxy, as wget2 does if it is built with libproxy. Elsewhere that would put an
	// HTTPS request on the network in the clear, but the port of a run is on loopback.
	leavesTLSToUs := req.URL.Scheme == upstream.SchemeHTTPS && r.client.Run != nil
	if req.URL.Scheme != upstream.SchemeHTTP && !leavesTLSToUs {
		h.refuse(w, req, proxyerr.BadRequest(
			"this is a forward proxy: send CONNECT host:port, or a request for an absolute http:// URL"))
		return
	}

	var err error
	r.identity, err = h.auth.fromHeader(r.client, req.Header.Get("Proxy-Authorization"))
	h.recorder.noteLogin(r, req, err)
	if err != nil {
		h.refuse(w, req, err)
		return
	}

	r.failOnPause = asksToFailOnPause(req)
	if !leavesTLSToUs {
		h.forward(w, req, req.URL.Host)
		return
	}

	to, err := target.Parse(req.URL.Host, httpsPort)
	if err != nil {
		h.refuse(w, req, proxyerr.BadRequest(err.Error()))
		return
	}
	r.protocol = protocolIntercepted
	r.inside = &intercept.Tunnel{Client: r.client, Target: to, TLSName: to.Host}
	req.RequestURI = relay.PathAndQuery(req) // as the client would have written it for the site
	h.forward(w, req, to.String())
}

// serveIntercepted serves a request inside an intercepted tunnel, which passes the same checks as one outside.
func (h *plainHandler) serveIntercepted(w http.ResponseWriter, req *http.Request) {
	tunnel := intercept.FromContext(req.Context())
	ctx, r := h.begin(req.Context(), protocolIntercepted, tunnel.Client)
	defer h.finish(ctx, r)
	r.inside = tunnel
	r.failOnPause = tunnel.FailOnPause
	req = withRequest(ctx, req, r)
	var err error
	r.identity, err = h.auth.fromLogin(r.client, tunnel.Login)
	if err != nil {
		h.refuse(w, req, errLoginExpired) // a 407 has no meaning inside a tunnel
		return
	}
	hostport, err := tunnel.Resolve(req)
	if err != nil {
		h.refuse(w, req, err)
		return
	}
	h.forward(w, req, hostport)
	h.recorder.unenforced.Kept(r.grant.Name, r.destination.Host)
}

// withRequest returns a copy of req that leads to r, and whose URL may be changed.
func withRequest(ctx context.Context, req *http.Request, r *request) *http.Request {
	req = req.WithContext(context.WithValue(ctx, requestKey{}, r))
	req.URL = new(*req.URL)
	return req
}

// forward admits an authenticated request with an absolute URL, and passes it on.
func (h *plainHandler) forward(w http.ResponseWriter, req *http.Request, hostport string) {
	r := requestOf(req)
	r.responseHeader = w.Header()
	r.path = req.URL.Path
	r.isAsset = siterule.IsAsset(req)
	if r.client.Run != nil {
		r.intent = intentOf(req, hostport)
	}
	if err := h.locate(r, hostport); err != nil {
		h.refuse(w, req, err)
		return
	}
	if isAnswered := h.replay(w, req); isAnswered {
		return
	}

	if client, isHTTP1 := w.(h1server.AheadSender); isHTTP1 {
		r.ticket.KeepWaiting(client)
	}
	if err := h.admitLocated(req.Context(), r); err != nil {
		h.refuse(w, req, err)
		return
	}
	// Unlike closing an idle connection, this cannot cross the client's next request. An upgrade has its
	// own Connection header.
	shouldClose := r.ticket.SlotWanted() || r.client.RoomWanted() || h.stopping.Load()
	if shouldClose && req.Header.Get("Upgrade") == "" {
		w.Header().Set("Connection", "close")
	}
	// Upstreams disagree on hosts such as 010.0.0.1, so send the one that passed the filter.
	if !strings.EqualFold(strings.TrimSuffix(req.URL.Hostname(), "."), r.destination.Host) {
		req.URL.Host = strings.TrimSuffix(r.destination.String(), ":80")
	}
	limits := h.settings.limits()
	forwarder := h.forwarder
	forwarder.IdleTimeout = limits.IdleTimeout
	forwarder.HalfCloseTimeout = limits.HalfCloseTimeout
	forwarder.ServeHTTP(w, req)

	if req.ProtoMajor == 2 {
		// The server would send the end of the body after the request has stopped counting, and a client that does
		// not read could keep any number of streams waiting there.
		if r.received.Load() > 0 || r.result != proxyerr.ResultOK {
			_ = http.NewResponseController(w).Flush()
		}
		return
	}
	mayHaveUnreadBody := r.sent.Load() != req.ContentLength
	if mayHaveUnreadBody && r.result != proxyerr.ResultBadRequest && w.Header().Get("Connection") == "close" {
		r.client.DiscardUploadOnClose()
	}
}

// refuse answers a request that has not been admitted. Nothing counts it, so it must end at once.
func (h *plainHandler) refuse(w http.ResponseWriter, req *http.Request, err error) {
	r := requestOf(req)
	e := r.explain(err)
	h.failed(req.Context(), r, e)
	if req.ProtoMajor == 2 {
		if e.Result == proxyerr.ResultLimited || e.Result == proxyerr.ResultCanceled {
			e.RespondWithoutBody(w) // flow control could delay a body, and the other streams go on
			return
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(clientconn.LingerTimeout))
	}
	closeAfterResponse(w, clientconn.LingerTimeout)
	e.Respond(w)
}

func (h *plainHandler) fail(w http.ResponseWriter, req *http.Request, err error) {
	r := requestOf(req)
	e := r.explain(err)
	h.failed(req.Context(), r, e)

	// Without the gateway, the client would have no connection to keep.
	isDeadHost := r.overTLS() && e.Unreached != ""
	if r.getsConnectionError(req, e) {
		if isDeadHost && req.ProtoMajor == 2 { // the panic ends only this stream
			r.client.RetireSoon()
		}
		panic(http.ErrAbortHandler)
	}
	if isDeadHost {
		w.Header().Set("Connection", "close")
	}
	e.Respond(w)
}

// prepareResponse begins to save a response, and names its exit.
func (h *plainHandler) prepareResponse(resp *http.Response) error {
	r := requestOf(resp.Request)
	if refusal := r.ticket.Refusal(); refusal != nil { // the response could only be cut off
		return refusal
	}
	r.status = resp.StatusCode
	exit := r.ticket.Exit()
	if exit == nil { // the gateway's own response
		return nil
	}
	// A site that forged our entry could get another exit reported as banned.
	isOurs := func(entry string) bool { return strings.Contains(entry, proxyerr.ProxyName) }
	if entries := resp.Header["Proxy-Status"]; entries != nil {
		resp.Header["Proxy-Status"] = slices.DeleteFunc(entries, isOurs)
	}
	r.beginSaving(resp)

	status := r.proxyStatus(exit)
	if r.signed {
		status += "; signed"
	}
	resp.Header["Proxy-Status"] = append(resp.Header["Proxy-Status"], status)
	return nil
}
