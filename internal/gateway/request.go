package gateway

import (
	"cmp"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/history"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/robotsguard"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
	"github.com/egressfleet/egressfleet/internal/relay"
)

type protocol string

const (
	protocolConnect protocol = "connect"
	protocolHTTP    protocol = "http"
	protocolSOCKS   protocol = "socks5"
	// protocolIntercepted is a request inside an intercepted tunnel, which itself is CONNECT or SOCKS5.
	protocolIntercepted protocol = "intercepted"
)

func (p protocol) isTunnel() bool { return p == protocolConnect || p == protocolSOCKS }

// request is one tunnel or one HTTP exchange.
type request struct {
	protocol protocol
	client   *clientconn.Conn
	start    time.Time
	ticket   *admission.Ticket
	inside   *intercept.Tunnel // nil unless the protocol is protocolIntercepted

	// requested is the host:port of a request that may be refused before its login has been accepted. admit clears it,
	// or a tunnel would keep the head of its request in memory.
	requested string

	responseHeader http.Header // nil for a tunnel

	// These do not change once the request is admitted.
	identity
	destination balancer.Destination
	site        *admission.Site
	isAdmitted  bool
	failOnPause bool
	namesExit   bool   // see asksToNameExit
	isAsset     bool   // see siterule.IsAsset
	path        string // of an HTTP request's URL
	isOwn       bool   // it is the gateway's fetch of a robots.txt, whose response no client sees
	intent

	// These are nil unless the request is that of a run with a history; see replay.go.
	compared *history.Request
	saving   *history.Saving
	// isSaved is set once the request's answer has been saved or replayed.
	isSaved bool

	// robotsPass is set before the first attempt, if the site's rule obeys robots.txt.
	robotsPass robotsguard.Pass
	// recheckRobots is set if robotsPass allows only some exits.
	recheckRobots robotsCheck

	// signed is set once an attempt has had a signature of Web Bot Auth; see signing.go.
	signed bool
	// mayBeExitsError is set if the latest response has a pauseStatus, but has not been taken for the site's.
	mayBeExitsError bool
	// committed is set once an upstream may have received a request that cannot be repeated.
	committed atomic.Bool
	// closer is set once a relayed tunnel is open.
	closer atomic.Pointer[relay.Closer]

	// undecided are the failed attempts that are not in the statistics yet.
	undecided []undecidedAttempt

	tally
}

// asksToFailOnPause reads an option of the client's connection. Every proxy drops Proxy-Connection, so a gateway of an
// earlier release does not pass the option on to a site.
func asksToFailOnPause(req *http.Request) bool {
	return httpguts.HeaderValuesContainsToken(req.Header["Proxy-Connection"], "fail-on-pause")
}

// asksToNameExit reads another such option. With it, the client of a run learns the exit of an intercepted tunnel when
// that opens, as it does for a relayed one. Otherwise the exit is chosen only by the first request, so that a tunnel
// which carries none takes no place in the rotation.
func asksToNameExit(req *http.Request) bool {
	return httpguts.HeaderValuesContainsToken(req.Header["Proxy-Connection"], "name-exit")
}

// host returns the host that r is for, or "" if it names no valid one.
func (r *request) host() string {
	switch {
	case r.destination.Host != "":
		return r.destination.Host
	case r.inside != nil:
		return r.inside.Target.Host
	}
	to, err := target.Parse(r.requested, httpPort)
	if err != nil {
		return ""
	}
	return to.Host
}

// siteName also names the site of a request that was turned away before that was looked up.
func (r *request) siteName() string {
	if r.site == nil {
		return cmp.Or(r.destination.Site, r.host())
	}
	return r.site.Current().Name
}

// tokenName returns "" if r's login has not been accepted.
func (r *request) tokenName() string {
	if r.grant == nil {
		return ""
	}
	return r.grant.Name
}

// mayCarryHTTP2 reports whether r is a relayed tunnel whose requests cannot be told apart.
func (r *request) mayCarryHTTP2() bool {
	closer := r.closer.Load()
	return closer != nil && closer.MayCarryHTTP2()
}

// wasQueued reports whether r, which has ended without an attempt, was waiting for a slot, a turn or an exit.
// An intercepted tunnel that has been admitted waits only for its client.
func (r *request) wasQueued() bool {
	return r.site != nil && r.attempts == 0 && (!r.opensIntercepted() || !r.isAdmitted)
}

// wasWaiting reports whether r has ended before its first attempt, or while it lacked an exit.
func (r *request) wasWaiting() bool {
	return r.wasQueued() || r.ticket.LastWait().LackOfExit != nil
}

// explainCancel says how long a cancelled request had waited in the gateway, since that is the likely reason.
func (r *request) explainCancel(e *proxyerr.Error) *proxyerr.Error {
	if e.Result != proxyerr.ResultCanceled || !r.wasWaiting() {
		return e
	}
	explained := *e
	explained.Details = "the request was cancelled after waiting " + r.waited.Round(100*time.Millisecond).String()
	wait := r.ticket.LastWait()
	switch {
	case wait.LackOfExit != nil:
		explained.Details += " for an exit: " + wait.LackOfExit.Phrase()
	case wait.RobotsFailure == nil:
		explained.Details += " to be sent"
	case wait.RobotsFailure.Unreached != "": // the request would have failed like its robots.txt
		explained.Details += ", because " + wait.RobotsFailure.Phrase()
		explained.Unreached = wait.RobotsFailure.Unreached
	default:
		explained.Details += " " + plaintext.WaitedForRobots
	}
	return &explained
}

// overTLS reports whether the gateway itself speaks TLS to r's site.
func (r *request) overTLS() bool { return r.inside != nil && r.inside.TLSName != "" }

// siteRoute returns the route to r's site, without a proxy. req gives the client's version of HTTP.
func (r *request) siteRoute(req *http.Request) upstream.Route {
	to := upstream.Route{Token: r.grant.Name, Target: r.destination.Target}
	if r.overTLS() {
		to.Target = r.inside.Target
		to.TLSName = r.inside.TLSName
		to.Insecure = r.site.IsInsecure
		to.NoSpareTunnel = r.site.Rule.Concurrency > 0
		to.ClientVersion = upstream.Version(req.ProtoMajor)
	}
	return to
}

// opensIntercepted reports whether r is an intercepted tunnel itself, which uses no exit.
func (r *request) opensIntercepted() bool { return r.protocol.isTunnel() && r.name.Intercept }

// interceptedHost returns the target of the intercepted tunnel that r is, or is inside. Otherwise it returns "".
func (r *request) interceptedHost() string {
	switch {
	case r.inside != nil:
		return r.inside.Target.Host
	case r.opensIntercepted():
		return r.destination.Host
	default:
		return ""
	}
}

// checkSelector refuses a user name that contradicts the exits of the site's rule. The selection would notice that
// too, but only after the wait for robots.txt.
func (r *request) checkSelector() error {
	if r.site.Rule.ExitsBy == "" || r.opensIntercepted() {
		return nil
	}
	if _, refusal := balancer.Narrow(r.name.Selector, r.site.Rule); refusal != nil {
		return refusal
	}
	return nil
}

// explain returns the refusal for err.
func (r *request) explain(err error) *proxyerr.Error {
	if refusal := r.ticket.Refusal(); refusal != nil { // err says only that the request was cancelled
		return refusal
	}
	e := proxyerr.From(err)
	if errors.Is(err, balancer.ErrNoMatch) {
		e = e.WithHint(username.NoMatchHint(r.name.Selector))
	}
	if e.Result != proxyerr.ResultNoUpstream || r.site == nil {
		return e
	}
	if rule := r.site.Current().Rule; rule.ExitsBy != "" {
		return e.WithHint("the site is limited to " + rule.DescribeExits())
	}
	return e
}
