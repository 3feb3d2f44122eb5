package upstream

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// proxyStatusError finds the type of error in a Proxy-Status (RFC 9209, section 2.3).
var proxyStatusError = regexp.MustCompile(`;\s*error=([a-z_]+)`)

// unreachedBy returns the cause that a proxy's own error page gives for a connection that it has not made, or "".
func unreachedBy(h http.Header) proxyerr.Unreached {
	// Squid adds the errno of its system. These are Linux's.
	page, errno, _ := strings.Cut(h.Get("X-Squid-Error"), " ")
	kind := ""
	if match := proxyStatusError.FindStringSubmatch(h.Get("Proxy-Status")); match != nil {
		kind = match[1]
	}
	couldNotConnect := page == "ERR_CONNECT_FAIL"
	// For an unknown name, Squid 5 sends not ERR_DNS_FAIL but its pages for a request that had nowhere to go.
	hadNoAddress := (page == "ERR_CANNOT_FORWARD" || page == "ERR_READ_ERROR") && errno == "0"
	switch {
	case page == "ERR_DNS_FAIL", hadNoAddress, kind == "dns_error":
		return proxyerr.UnknownName
	case couldNotConnect && errno == "111", kind == "connection_refused":
		return proxyerr.ConnectionRefused
	case couldNotConnect && errno == "110", kind == "connection_timeout":
		return proxyerr.NoAnswer
	case couldNotConnect && (errno == "101" || errno == "113"), kind == "destination_ip_unroutable":
		return proxyerr.NoRoute
	case couldNotConnect, kind == "destination_unavailable":
		return proxyerr.NoConnection
	default:
		return ""
	}
}

// withCause adds to e, which is the error for a proxy's own page, what that page says about the site.
func withCause(e *proxyerr.Error, h http.Header) *proxyerr.Error {
	if e.Fault != proxyerr.FaultTarget || e.IsRefusal() {
		return e
	}
	e.Unreached = unreachedBy(h)
	if details := e.Unreached.Details(); details != "" {
		e.Details = details
	}
	return e
}

// asUnreached marks the failure to open a tunnel, if the site may be its cause. No request can have gone through it.
func asUnreached(err error) error {
	e := proxyerr.From(err)
	if e.Fault != proxyerr.FaultTarget || e.IsRefusal() || e.Unreached != "" {
		return err
	}
	marked := *e
	marked.Unreached = proxyerr.NoConnection
	if e.IsTimeout() {
		marked.Unreached = proxyerr.NoAnswer
	}
	return &marked
}
