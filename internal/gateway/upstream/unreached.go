package upstream

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// squidLacksNetwork is Squid's page for ENETUNREACH, which does not show that the site has no route. Squid tries each
// of a site's addresses, and reports only the last failure. On an exit without IPv6, that can be this one, although the
// site has refused the connection over IPv4.
const squidLacksNetwork = "ERR_CONNECT_FAIL 101"

// proxyStatusError finds the type of error in a Proxy-Status (RFC 9209, section 2.3).
var proxyStatusError = regexp.MustCompile(`;\s*error=([a-z_]+)`)

// unreachedByType has the types of error in a proxy's Proxy-Status that are about the site.
var unreachedByType = map[string]proxyerr.Unreached{
	"dns_error":                 proxyerr.UnknownName,
	"dns_timeout":               proxyerr.NoNameServer,
	"connection_refused":        proxyerr.ConnectionRefused,
	"connection_timeout":        proxyerr.NoAnswer,
	"destination_ip_unroutable": proxyerr.NoRoute,
	"destination_unavailable":   proxyerr.NoConnection,
}

// unreachedBy returns the cause that a proxy's own error page gives for a connection that it has not made, or "".
func unreachedBy(h http.Header) proxyerr.Unreached {
	// Squid adds the errno of its system. These are Linux's.
	squidError := h.Get("X-Squid-Error")
	switch squidError {
	// For an unknown name, Squid 5 sends not ERR_DNS_FAIL but its pages for a request that had nowhere to go.
	case "ERR_CANNOT_FORWARD 0", "ERR_READ_ERROR 0":
		return proxyerr.UnknownName
	case "ERR_CONNECT_FAIL 111":
		return proxyerr.ConnectionRefused
	case "ERR_CONNECT_FAIL 110":
		return proxyerr.NoAnswer
	case "ERR_CONNECT_FAIL 113":
		return proxyerr.NoRoute
	}
	switch page, _, _ := strings.Cut(squidError, " "); page {
	case "ERR_DNS_FAIL":
		return proxyerr.UnknownName
	case "ERR_CONNECT_FAIL":
		return proxyerr.NoConnection
	}
	if match := proxyStatusError.FindStringSubmatch(h.Get("Proxy-Status")); match != nil {
		return unreachedByType[match[1]]
	}
	return ""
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
	if h.Get("X-Squid-Error") == squidLacksNetwork {
		e.LacksNetwork = true
		e.Details = "the site refused the connection, or the exit cannot reach its network; " +
			"check its port and scheme, or try later"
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
