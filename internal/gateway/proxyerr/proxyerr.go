// Package proxyerr describes a failure as the gateway's client sees it, and says whose fault it was.
package proxyerr

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
)

// Result is the outcome of a request, in metrics and the access log.
type Result string

// The results of a request.
const (
	ResultOK            Result = "ok"
	ResultBadRequest    Result = "bad_request"
	ResultChallenged    Result = "challenged" // a 407 to a request without a login
	ResultUnauthorized  Result = "unauthorized"
	ResultForbidden     Result = "forbidden"
	ResultLimited       Result = "limited"
	ResultNoUpstream    Result = "no_upstream"
	ResultUpstreamError Result = "upstream_error"
	ResultTargetError   Result = "target_error"
	ResultCanceled      Result = "canceled"
)

// Fault is the party responsible for a failed attempt.
type Fault int

// The parties that can be at fault.
const (
	FaultNone     Fault = iota // the client or the gateway; another upstream would not help
	FaultUpstream              // the upstream is ejected
	FaultUnclear               // either the upstream or the target; another upstream shows which
	FaultTarget                // the upstream works, but did not reach the target
)

// Error is a failure as the client sees it. It never holds a login or an upstream's address. Of the text
// that an upstream sent, it holds only the cleaned reason of a vendor's error page.
type Error struct {
	Status   int
	Result   Result
	Kind     string // an error type of RFC 9209, section 2.3
	Details  string
	Received int    // the upstream's status code, if any
	NextHop  string // the last upstream tried, if any
	// RetryAfter is when the request could succeed. It is 0 if that is unknown.
	RetryAfter time.Duration
	Paused     bool // the site has asked for a pause, which ends after RetryAfter
	Delayed    bool // the request's turn under a Crawl-delay has not come in time
	Signed     bool // the site has given no response to a signed request, which the client must not repeat
	// Rule is set if a limit of the operator or of the site refuses the request.
	Rule v1.Rule

	Fault        Fault
	Unreached    Unreached // empty if the site may have got the request, or is not at fault
	LoginRefused bool
	EmptyTunnel  bool // the tunnel opened, but carried nothing from the site
	Blameless    bool // another upstream may succeed, but that does not count against this one
	ExitsDown    bool // the request has no working exit, but one may return
	// LacksNetwork is set if the exit has no route to the last address that it has tried. Either it is offline, or it
	// has no IPv6, and has not said why the site's IPv4 addresses failed.
	LacksNetwork bool
}

// KindTerminated is the Kind of a connection that ended without a valid response.
const KindTerminated = "connection_terminated"

// AsOutage returns a copy of e with ExitsDown.
func (e *Error) AsOutage() *Error {
	marked := *e
	marked.ExitsDown = true
	return &marked
}

func (e *Error) Error() string { return e.Details }

// Phrase returns what happened, without the advice and the hints that follow it in Details.
func (e *Error) Phrase() string {
	phrase, _ := plaintext.SplitFix(e.Details)
	return phrase
}

// IsTimeout reports whether the attempt ran out of time.
func (e *Error) IsTimeout() bool { return e.Status == http.StatusGatewayTimeout }

// IsRefusal reports whether the upstream chose not to serve the request.
func (e *Error) IsRefusal() bool {
	is4xx := e.Received >= http.StatusBadRequest && e.Received < http.StatusInternalServerError
	return e.LoginRefused || is4xx || e.Unreached == ForbiddenPort
}

// Failures that any stage of a request can meet.
var (
	errSlowTarget = AttemptTimeout(FaultTarget, "http_response_timeout", "the target did not respond in time")
	ErrOverloaded = &Error{
		Status: http.StatusServiceUnavailable, Result: ResultLimited, Kind: "connection_limit_reached",
		Details: "the gateway has too many connections; retry, or raise gateway.maxConnections and the open file limit",
	}
	ErrCanceled = &Error{
		Status: http.StatusServiceUnavailable, Result: ResultCanceled, Kind: KindTerminated,
		Details: "the request was cancelled",
	}
)

// BadRequest returns a 400.
func BadRequest(details string) *Error {
	return &Error{
		Status: http.StatusBadRequest, Result: ResultBadRequest, Kind: "http_request_error", Details: details,
	}
}

// Forbidden returns a 403.
func Forbidden(kind, details string) *Error {
	return &Error{Status: http.StatusForbidden, Result: ResultForbidden, Kind: kind, Details: details}
}

// Refused returns the 403 for a request that a rule does not allow. details must name the rule in words.
func Refused(rule v1.Rule, details string) *Error {
	e := Forbidden("http_request_denied", details)
	e.Rule = rule
	return e
}

// TooManyRequests returns a 429.
func TooManyRequests(details string) *Error {
	return &Error{
		Status: http.StatusTooManyRequests, Result: ResultLimited, Kind: "http_request_denied", Details: details,
	}
}

// NoUpstream returns the 503 for a request without an exit.
func NoUpstream(details string) *Error {
	return &Error{
		Status: http.StatusServiceUnavailable, Result: ResultNoUpstream, Kind: "destination_unavailable", Details: details,
	}
}

// AttemptError returns the 502 for a failed attempt.
func AttemptError(f Fault, kind, details string) *Error {
	e := &Error{Status: http.StatusBadGateway, Result: ResultUpstreamError, Kind: kind, Details: details, Fault: f}
	if f == FaultTarget {
		e.Result = ResultTargetError
	}
	return e
}

// AttemptTimeout returns the 504 for an attempt that ran out of time.
func AttemptTimeout(f Fault, kind, details string) *Error {
	e := AttemptError(f, kind, details)
	e.Status = http.StatusGatewayTimeout
	return e
}

// LoginRefused returns the 502 for an upstream that refused the gateway's login.
func LoginRefused(f Fault) *Error {
	e := AttemptError(f, "proxy_configuration_error",
		"the upstream proxy refused the gateway's login; check spec.authRef or the upstream list")
	e.LoginRefused = true
	return e
}

// From classifies an error from an established connection, unless it is classified already.
func From(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	if reply, ok := errors.AsType[socks5.Reply](err); ok {
		return fromSOCKS(reply)
	}
	switch {
	case errors.Is(err, socks5.ErrAuth):
		return LoginRefused(FaultUpstream)
	case errors.Is(err, context.Canceled):
		return ErrCanceled
	case IsTimeout(err): // the watchdog would have caught a silent upstream earlier
		return errSlowTarget
	default: // some proxies hang up when they cannot reach the target
		return AttemptError(FaultUnclear, KindTerminated, "the upstream proxy sent no valid response")
	}
}

// IsTimeout reports whether err is a network timeout.
func IsTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// WithHint returns e with a hint added to its details, or e itself if the hint is empty.
func (e *Error) WithHint(hint string) *Error {
	if hint == "" {
		return e
	}
	hinted := *e
	hinted.Details += "; " + hint
	return &hinted
}
