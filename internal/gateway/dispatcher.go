package gateway

import (
	"context"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/robotsguard"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

const httpPort = 80

// dispatcher takes a request of any protocol through its steps: begin, admit, failover and finish.
type dispatcher struct {
	opts      *Options
	settings  *liveSettings
	auth      *authenticator
	admission *admission.Controller
	balancer  *balancer.Balancer
	dialer    *upstream.Dialer
	transport *upstream.Transport
	recorder  *recorder
	prober    *prober

	robots       *robotsguard.Guard
	robotsCache  *robots.Cache
	robotsReader *robots.Reader

	robotsDeadEnds *robots.DeadEnds

	lastRequest timing.Stamp
}

// begin returns a request and its context. The caller must call finish.
func (d *dispatcher) begin(ctx context.Context, p protocol, c *clientconn.Conn) (context.Context, *request) {
	if c.Run != nil {
		c.Run.UnderWay.Add(1)
	}
	ctx, ticket := d.admission.NewTicket(ctx, c)
	return ctx, &request{protocol: p, client: c, start: time.Now(), ticket: ticket}
}

// admit checks an authenticated request against the destination filter and the rules, and waits until it is within
// the connection limits.
func (d *dispatcher) admit(ctx context.Context, r *request, hostport string) error {
	if err := d.locate(r, hostport); err != nil {
		return err
	}
	return d.admitLocated(ctx, r)
}

// locate is the first half of admit, which finds the request's destination and site, and waits for nothing.
func (d *dispatcher) locate(r *request, hostport string) error {
	d.lastRequest.Touch()
	r.requested = ""

	var defaultPort uint16
	if r.protocol == protocolHTTP {
		defaultPort = httpPort
	}
	to, err := target.Parse(hostport, defaultPort)
	if err != nil {
		return proxyerr.BadRequest(err.Error())
	}
	r.destination = balancer.DestinationOf(to, !r.protocol.isTunnel() && !r.overTLS())

	if r.client.OverLimit {
		return proxyerr.ErrOverloaded
	}
	if !d.opts.AllowPrivateTargets.Allows(to) {
		return r.privateTargetError()
	}
	if err := r.checkNamespace(); err != nil {
		return err
	}

	r.site = d.admission.Site(to.Host, r.destination.Site)
	return nil
}

// admitLocated is the second half of admit, which applies the rules and waits.
func (d *dispatcher) admitLocated(ctx context.Context, r *request) error {
	if r.asked != nil && !r.asked.IsNoPage {
		r.describe(r.asked)
		r.client.Run.Begin(r.asked)
	}
	defer r.addWait(time.Now())
	err := r.ticket.Admit(ctx, admission.Request{
		InterceptedHost: r.interceptedHost(),
		Grant:           r.grant,
		Site:            r.site,
		Tunnel:          r.protocol.isTunnel() && !r.name.Intercept,
		Asset:           r.isAsset,
		Path:            r.path,
		Page:            r.page,
		ClientKind:      r.clientKind,
		FailOnPause:     r.failOnPause,
		OnReview: func() {
			d.flush(r)
			d.reviewRobots(r)
		},
	})
	if err != nil {
		return err
	}

	r.isAdmitted = true
	return r.checkSelector()
}

const allowPrivateTarget = "add the line allowPrivateTargets: loopback under gateway in the settings for a site " +
	"on this machine, or set allowPrivateTargets to true for a staging site on your LAN"

var (
	errPrivateTarget = proxyerr.Forbidden(target.ErrorType,
		"the target is a private address; "+allowPrivateTarget+", and restart")
	errPrivateTargetOfRun = proxyerr.Forbidden(target.ErrorType, runlink.PrivateTarget+"; otherwise "+allowPrivateTarget)
)

// privateTargetError returns the refusal of a target that has not passed the filter, here or at a local exit.
func (r *request) privateTargetError() *proxyerr.Error {
	if r.client.Run != nil {
		return errPrivateTargetOfRun
	}
	return errPrivateTarget
}

// selection starts the choice of r's exits. userAgent is that of a plain request.
func (d *dispatcher) selection(r *request, userAgent string) *balancer.Selection {
	var stay *balancer.Stay
	if r.staysOnExit && r.isAdmitted { // the gateway's own requests are never admitted
		stay = r.ticket.Stay()
	}
	return d.balancer.Begin(balancer.Query{
		Grant:       r.grant,
		Selector:    r.name.Selector,
		Session:     r.name.Session,
		Destination: r.destination,
		UserAgent:   userAgent,
		Stay:        stay,
		MaxStay:     d.settings.limits().MaxTunnelAge,
		Rest:        r.site.Rest,
		Only:        r.robotsPass.Only,
	})
}

// finish releases all that r holds, and records it.
func (d *dispatcher) finish(ctx context.Context, r *request) {
	d.failed(ctx, r, proxyerr.ErrCanceled) // unless it has its outcome
	r.ticket.Release()
	d.flush(r)
	d.recorder.finish(ctx, r)
	if r.client.Run != nil {
		r.client.Run.UnderWay.Add(-1)
	}
}

// flush records the traffic that r has carried since the last call. Calls for a request must not overlap.
func (d *dispatcher) flush(r *request) {
	hasSent := r.sent.Load() > r.flushed.sent
	if hasSent && r.closer.Load() != nil {
		d.noteUnenforced(r)
	}
	if isHeld := r.ticket.TakeHeldByBuiltInRate(); isHeld {
		d.recorder.noteHeld(r)
	}
	d.recorder.flushBytes(r)
}

// reject records a client that was turned away before its request could be read.
func (d *dispatcher) reject(ctx context.Context, p protocol, c *clientconn.Conn, e *proxyerr.Error) {
	ctx, r := d.begin(ctx, p, c)
	d.failed(ctx, r, e)
	d.finish(ctx, r)
}

// malformedRequest returns the error for a request that the HTTP server has refused.
func malformedRequest(status int, problem error) *proxyerr.Error {
	e := proxyerr.BadRequest(problem.Error())
	e.Status = status
	if status == http.StatusRequestHeaderFieldsTooLarge {
		return e.WithHint("send fewer cookies, or raise gateway.maxHeaderBytes")
	}
	return e
}
