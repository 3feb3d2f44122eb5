package gateway

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
)

// result is the outcome of a request, in metrics and the access log.
type result string

const (
	resultOK            result = "ok"
	resultBadRequest    result = "bad_request"
	resultChallenged    result = "challenged" // a 407 to a request without a login
	resultUnauthorized  result = "unauthorized"
	resultForbidden     result = "forbidden"
	resultLimited       result = "limited"
	resultNoUpstream    result = "no_upstream"
	resultUpstreamError result = "upstream_error"
	resultTargetError   result = "target_error"
	resultCanceled      result = "canceled"
)

// fault is the party responsible for a failed attempt.
type fault int

const (
	faultNone     fault = iota // the client or the gateway; another upstream would not help
	faultUpstream              // the upstream is ejected
	faultUnclear               // either the upstream or the target; see recordFailure
	faultTarget                // the upstream works, but did not reach the target
)

// proxyError is a failure as the client sees it. It never holds a login, an upstream's address or
// text that an upstream sent.
type proxyError struct {
	status   int
	result   result
	kind     string // an error type of RFC 9209, section 2.3
	details  string
	received int    // the upstream's status code, if any
	nextHop  string // the last upstream tried, if any
	// retryAfter is when the request could succeed. It is 0 if that is unknown.
	retryAfter time.Duration

	fault        fault
	loginRefused bool
	emptyTunnel  bool // see suspect.empty
	blameless    bool // another upstream may succeed, but that does not count against this one
}

func (e *proxyError) Error() string { return e.details }

func (e *proxyError) isTimeout() bool { return e.status == http.StatusGatewayTimeout }

// isRefusal reports whether the upstream chose not to serve the request.
func (e *proxyError) isRefusal() bool {
	return e.loginRefused || e.received >= http.StatusBadRequest && e.received < http.StatusInternalServerError
}

var (
	errLoginRequired = &proxyError{
		status: http.StatusProxyAuthRequired, result: resultUnauthorized, kind: "http_request_denied",
		details: "send an API token with the gateway scope as the proxy password",
	}
	errOverloaded = &proxyError{
		status: http.StatusServiceUnavailable, result: resultLimited, kind: "connection_limit_reached",
		details: "the gateway has too many connections; retry, or raise gateway.maxConnections and the open file limit",
	}
	errCanceled = &proxyError{
		status: http.StatusServiceUnavailable, result: resultCanceled, kind: "connection_terminated",
		details: "the request was cancelled",
	}

	errNoCA = badRequest(interceptWord + " needs a CA: run \"egressfleet ca create\", and set " +
		"gateway.intercept.certificate and gateway.intercept.key")

	errFleetUnknown = noUpstream("the gateway has no current list of proxies; check its connection to Temporal")
	errNoMatch      = noUpstream("no ready proxy matches the user name and the token")
	errPoolStarting = noUpstream("the pool has no usable member yet; retry, or raise gateway.wakeTimeout")

	errSilent      = attemptTimeout(faultUpstream, "connection_timeout", "the upstream proxy does not respond")
	errNoResponse  = attemptError(faultTarget, "connection_terminated", "the target sent no valid response")
	errSlowTarget  = attemptTimeout(faultTarget, "http_response_timeout", "the target did not respond in time")
	errUnreachable = attemptError(faultUpstream, "destination_unavailable", "cannot connect to the upstream proxy")
	errRefused     = attemptError(faultUpstream, "connection_refused", "the upstream proxy refused the connection")
	errTLS         = attemptError(faultUpstream, "tls_protocol_error",
		"TLS to the upstream proxy failed; if it does not use TLS, list it as http:// or remove spec.tls")
	errTLSTimeout  = attemptTimeout(faultUpstream, "connection_timeout", errTLS.details)
	errCertificate = attemptError(faultUpstream, "tls_certificate_error", "the upstream proxy's certificate is invalid")
	errNoLogin     = attemptError(faultUpstream, "proxy_configuration_error",
		"cannot read the upstream proxy's login; give the gateway the secret in spec.authRef")
)

func badRequest(details string) *proxyError {
	return &proxyError{
		status: http.StatusBadRequest, result: resultBadRequest, kind: "http_request_error", details: details,
	}
}

func forbidden(kind, details string) *proxyError {
	return &proxyError{status: http.StatusForbidden, result: resultForbidden, kind: kind, details: details}
}

func tooManyRequests(details string) *proxyError {
	return &proxyError{
		status: http.StatusTooManyRequests, result: resultLimited, kind: "http_request_denied", details: details,
	}
}

func noUpstream(details string) *proxyError {
	return &proxyError{
		status: http.StatusServiceUnavailable, result: resultNoUpstream, kind: "destination_unavailable", details: details,
	}
}

func attemptError(f fault, kind, details string) *proxyError {
	e := &proxyError{status: http.StatusBadGateway, result: resultUpstreamError, kind: kind, details: details, fault: f}
	if f == faultTarget {
		e.result = resultTargetError
	}
	return e
}

func attemptTimeout(f fault, kind, details string) *proxyError {
	e := attemptError(f, kind, details)
	e.status = http.StatusGatewayTimeout
	return e
}

func loginRefused(f fault) *proxyError {
	e := attemptError(f, "proxy_configuration_error",
		"the upstream proxy refused the gateway's login; check spec.authRef or the upstream list")
	e.loginRefused = true
	return e
}

// dialError classifies a failed TCP connection to an upstream.
func dialError(err error) *proxyError {
	switch {
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return errOverloaded
	case errors.Is(err, syscall.EADDRNOTAVAIL): // out of source ports, or no IPv6 address
		return attemptError(faultUnclear, "connection_limit_reached", "the gateway has no source address for the upstream")
	case errors.Is(err, syscall.ECONNREFUSED):
		return errRefused
	case isTimeout(err):
		return errSilent
	default:
		return errUnreachable
	}
}

// refusalError classifies an upstream's own status for a tunnel or a plain request.
func refusalError(status int) (e *proxyError) {
	details := fmt.Sprintf("the upstream proxy did not connect to the target: %d %s", status, http.StatusText(status))
	switch status {
	case http.StatusProxyAuthRequired, http.StatusUnauthorized: // tinyproxy sends 401 for a wrong password
		return loginRefused(faultUpstream)
	case http.StatusGatewayTimeout:
		e = attemptTimeout(faultTarget, "connection_timeout", details)
	case http.StatusPaymentRequired, http.StatusMethodNotAllowed, http.StatusTooManyRequests:
		e = attemptError(faultUnclear, "http_request_denied", details)
	case http.StatusForbidden:
		e = attemptError(faultTarget, "http_request_denied", details)
	default:
		e = attemptError(faultTarget, "destination_unavailable", details)
	}
	e.received = status
	return e
}

// asProxyError classifies an error from an established connection, unless it is classified already.
func asProxyError(err error) *proxyError {
	if e, ok := errors.AsType[*proxyError](err); ok {
		return e
	}
	if reply, ok := errors.AsType[socks5.Reply](err); ok {
		return attemptError(faultTarget, "destination_unavailable",
			"the upstream proxy did not connect to the target: "+reply.Error())
	}
	switch {
	case errors.Is(err, socks5.ErrAuth):
		return loginRefused(faultUpstream)
	case errors.Is(err, context.Canceled):
		return errCanceled
	case isTimeout(err): // the watchdog would have caught a silent upstream earlier
		return errSlowTarget
	default: // some proxies hang up when they cannot reach the target
		return attemptError(faultUnclear, "connection_terminated", "the upstream proxy sent no valid response")
	}
}

func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}
