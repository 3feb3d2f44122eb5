package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// maxRobotsRedirects is what RFC 9309, section 2.3.1.2, asks for. After more, the site counts as having no file.
const maxRobotsRedirects = 5

const httpsPort = 443

var (
	// The exit or the site may have ended the connection, so another exit is tried, and none is blamed.
	errRobotsCut = &proxyerr.Error{
		Status: http.StatusBadGateway, Result: proxyerr.ResultTargetError, Kind: "http_response_incomplete",
		Details: "the response was cut off", Fault: proxyerr.FaultTarget, Blameless: true,
	}
	errRobotsBusy = proxyerr.TooManyRequests("the gateway is reading too many large robots.txt files; retry")
)

// robotsFetcher implements robotsguard.Fetcher.
type robotsFetcher struct {
	*dispatcher
	// waiting is the request that needs the file. It may end before the fetch does, so only those of its fields that do
	// not change may be used.
	waiting *request
}

// Fetch gets the robots.txt of the waiting request's origin through the exits of its client.
func (f *robotsFetcher) Fetch(ctx context.Context, agent string) (*robots.File, error) {
	r := f.waiting
	origin := r.origin()
	location := origin.URL()
	location.Path = robots.Path
	for range 1 + maxRobotsRedirects {
		x, err := f.get(ctx, origin, location, agent)
		if errors.Is(err, errLacksTLS) {
			origin.TLS = false
			location.Scheme = upstream.SchemeHTTP
			x, err = f.get(ctx, origin, location, agent)
		}
		if refusal := admission.RefusalIn(err); refusal != nil && origin.Host != r.destination.Host {
			return nil, refusal.WithHint("the robots.txt of " + r.destination.Host + " redirects to " + origin.Host)
		}
		if err != nil {
			return nil, err
		}
		if x.redirect == "" {
			return x.file, nil
		}
		location, err = location.Parse(x.redirect)
		if err != nil {
			break
		}
		var valid bool
		origin, valid = robots.OriginOf(location)
		if !valid {
			break
		}
	}
	return new(robots.File), nil
}

// errLacksTLS means that a tunnel's port, which is neither 80 nor 443, has turned out to carry plain HTTP.
var errLacksTLS = &proxyerr.Error{Fault: proxyerr.FaultNone, Details: "the site does not use TLS on this port"}

// beginOwn returns a request of the gateway to an origin, with the token and the selectors of the waiting request.
// It takes no connection slot, because that request has one. The caller must release its ticket.
func (f *robotsFetcher) beginOwn(ctx context.Context, origin robots.Origin) (context.Context, *request) {
	r := f.waiting
	own := &request{
		protocol: protocolHTTP, client: r.client, start: time.Now(), identity: r.identity, failOnPause: r.failOnPause,
		destination: balancer.DestinationOf(origin.Target, !origin.TLS), isOwn: true,
	}
	own.name.Session = "" // a failure must not move the client's sticky id
	if origin.TLS {
		own.protocol = protocolIntercepted
		own.inside = &intercept.Tunnel{Target: origin.Target, TLSName: origin.Host}
		if r.overTLS() && origin == r.origin() {
			own.inside.Target = r.inside.Target // which is an address if the client has resolved the name
		}
	}
	own.site = f.admission.Site(origin.Host, own.destination.Site)
	ctx, own.ticket = f.admission.NewOwnTicket(ctx, r.client, admission.Request{
		Grant: r.grant, Site: own.site, FailOnPause: r.failOnPause,
	})
	return ctx, own
}

func (f *robotsFetcher) AwaitExit(ctx context.Context) error {
	ctx, own := f.beginOwn(ctx, f.waiting.origin())
	defer own.ticket.Release()
	return own.ticket.AwaitExit(ctx, f.selection(own, ""))
}

// get requests one URL, with failover. No status leads to another exit or counts towards a ban.
func (f *robotsFetcher) get(
	ctx context.Context, origin robots.Origin, location *url.URL, agent string,
) (*robotsExchange, error) {
	r := f.waiting
	ctx, own := f.beginOwn(ctx, origin)
	defer own.ticket.Release()
	defer f.recorder.flushBytes(own)
	if f.opts.checkTarget(origin.Target) != nil {
		return nil, &robots.Failure{Reason: "it redirects to a private address", Forbidden: true}
	}
	if match := own.site.Rule.DeniedBy; match != "" {
		return nil, &robots.Failure{Reason: "it redirects to a site that the rule for " + match + " denies", Forbidden: true}
	}

	userAgent := proxyerr.ProxyName
	if agent != "" {
		userAgent = agent + " (" + proxyerr.ProxyName + ")"
	}
	page := ownPage(http.MethodGet, origin.Target, location.RequestURI(), userAgent)
	page.URL = origin.URL()
	page.ProtoMajor = 1
	page.Header.Set("Accept-Encoding", "gzip")
	x := &robotsExchange{dispatcher: f.dispatcher, own: own, page: withRequest(ctx, page, own), agent: agent}
	x.mayLackTLS = r.protocol.isTunnel() && origin == r.origin() && origin.Port != httpsPort

	selection := f.selection(own, userAgent)
	err := f.failover(ctx, own, selection, x.send)
	for errors.Is(err, errResend) {
		if x.resend.Chain != nil {
			own.ticket.NotSent() // the issuer may belong to the same site, and need its turn
			f.prober.completeChain(x.page, x.resend.Chain)
		}
		err = f.failover(ctx, own, selection, x.send)
	}
	if err == nil {
		return x, x.err
	}
	if failure := proxyerr.From(err); failure.Fault == proxyerr.FaultTarget && !failure.IsRefusal() {
		return nil, &robots.Failure{Reason: failure.Details, Unanswered: true}
	}
	return nil, err
}

// robotsExchange makes the attempts of one request for a robots.txt.
type robotsExchange struct {
	*dispatcher
	own        *request
	page       *http.Request
	agent      string
	mayLackTLS bool

	resends  int
	resend   *upstream.ResendError // the latest
	demanded upstream.Version

	// One of these is set once the site has answered.
	file     *robots.File
	redirect string
	err      error
}

// send is an upstream.SendFunc.
func (x *robotsExchange) send(ctx context.Context, u *upstream.Proxy, l basicauth.Login) error {
	ctx, cancel := context.WithTimeout(ctx, 2*x.settings.limits().AttemptTimeout) // to connect, and to get the file
	defer cancel()
	route := x.own.siteRoute(x.page)
	route.Proxy = u
	route.Login = l
	route.DemandedVersion = x.demanded
	isSigned := false
	route.BeforeSend = func(out *http.Request, _ upstream.Version) error {
		x.signAttempt(x.own, out, x.page.Header)
		isSigned = x.own.signed
		return nil
	}
	sent := time.Now()
	out := *x.page
	resp, err := x.transport.Send(ctx, &out, route)
	if err != nil && isSigned {
		return x.afterSignedFailure(ctx, x.own, x.explain(err))
	}
	if err != nil {
		return x.explain(err)
	}
	defer resp.Body.Close()
	x.own.site.Observe(x.own.pausableExit(), sent, resp)
	x.own.ticket.Answered()

	switch status := resp.StatusCode; {
	case status == http.StatusTooManyRequests, status >= http.StatusInternalServerError, status < http.StatusOK:
		x.err = &robots.Failure{Reason: fmt.Sprintf("the site answered %d", status)}
	case status < http.StatusMultipleChoices:
		return x.read(ctx, resp)
	case status < http.StatusBadRequest && resp.Header.Get("Location") != "":
		x.redirect = resp.Header.Get("Location")
	default:
		x.file = new(robots.File)
	}
	return nil
}

// explain returns what failover should make of an attempt without a response.
func (x *robotsExchange) explain(err error) error {
	if x.mayLackTLS && errors.Is(err, upstream.ErrNotTLS) {
		return errLacksTLS
	}
	resend, ok := errors.AsType[*upstream.ResendError](err)
	if !ok || x.resends == maxResends {
		return err
	}
	x.resends++
	x.resend = resend
	x.demanded = cmp.Or(resend.Version, x.demanded)
	return errResend
}

func (x *robotsExchange) read(ctx context.Context, resp *http.Response) error {
	count := byteCounter(func(n int) { x.recorder.countBytes(x.own, 0, int64(n)) })
	file, err := x.robotsReader.Read(ctx, io.TeeReader(resp.Body, count), resp.Header.Get("Content-Encoding"), x.agent)
	switch {
	case err == nil:
		x.file = file
	case errors.Is(err, robots.ErrBusy):
		x.err = errRobotsBusy
	case errors.Is(err, robots.ErrEncoding):
		x.err = &robots.Failure{Reason: err.Error()}
	case errors.Is(context.Cause(ctx), context.DeadlineExceeded):
		x.err = &robots.Failure{Reason: "the file did not arrive in time", Unanswered: true}
	default:
		return errRobotsCut
	}
	return nil
}

// byteCounter is an io.Writer that only counts.
type byteCounter func(n int)

func (count byteCounter) Write(p []byte) (int, error) {
	count(len(p))
	return len(p), nil
}
