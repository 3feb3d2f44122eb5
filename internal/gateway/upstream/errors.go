package upstream

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// The failures of an attempt.
var (
	ErrSilent = proxyerr.AttemptTimeout(proxyerr.FaultUpstream, "connection_timeout",
		"the upstream proxy does not respond")
	errNoResponse = proxyerr.AttemptError(proxyerr.FaultTarget, "connection_terminated",
		"the target sent no valid response")
	errRefusedBySite = errNoResponse.WithHint("it keeps refusing the request")
	errUnreachable   = proxyerr.AttemptError(proxyerr.FaultUpstream, "destination_unavailable",
		"cannot connect to the upstream proxy")
	errNoRoute = proxyerr.AttemptError(proxyerr.FaultUpstream, "destination_unavailable",
		"cannot connect to the upstream proxy: there is no route to it; check the network of the gateway's machine")
	errLookup = proxyerr.AttemptError(proxyerr.FaultUpstream, "destination_unavailable",
		"cannot connect to the upstream proxy: DNS gave no address for it; check its name, and the gateway's network")
	errLookupTimeout = proxyerr.AttemptTimeout(proxyerr.FaultUpstream, "connection_timeout", errLookup.Details)
	ErrRefused       = proxyerr.AttemptError(proxyerr.FaultUpstream, "connection_refused",
		"the upstream proxy refused the connection")
	errTLS = proxyerr.AttemptError(proxyerr.FaultUpstream, "tls_protocol_error",
		"TLS to the upstream proxy failed; if it does not use TLS, list it as http:// or remove spec.tls")
	errTLSTimeout = proxyerr.AttemptTimeout(proxyerr.FaultUpstream, "connection_timeout",
		"the upstream proxy did not answer the TLS handshake: it has hung, or if it does not use TLS, "+
			"list it as http:// or remove spec.tls")
	errCertificate = proxyerr.AttemptError(proxyerr.FaultUpstream, "tls_certificate_error",
		"the upstream proxy's certificate is invalid")
	ErrNoLogin = proxyerr.AttemptError(proxyerr.FaultUpstream, "proxy_configuration_error",
		"cannot read the upstream proxy's login; give the gateway the secret in spec.authRef")
)

// ErrLost is the failure of a connection that has died silently. It ejects no proxy, because a router may have
// forgotten only this connection. If the proxy is gone, the next dial shows that.
var ErrLost = func() *proxyerr.Error {
	e := proxyerr.AttemptTimeout(proxyerr.FaultUpstream, "connection_timeout",
		"the connection to the upstream proxy was lost")
	e.Blameless = true
	return e
}()

// IsWithoutHTTP reports whether an attempt has got a tunnel to its site, and then neither a certificate nor a response,
// or a good certificate and no valid response.
func IsWithoutHTTP(failure *proxyerr.Error) bool {
	return failure.EmptyTunnel || (failure.Fault == errNoResponse.Fault && failure.Kind == errNoResponse.Kind)
}

// dialError classifies a failed TCP connection to an upstream.
func dialError(err error) *proxyerr.Error {
	isLookup := errors.As(err, new(*net.DNSError))
	switch {
	case reload.LacksDescriptors(err):
		return proxyerr.ErrOverloaded
	case isLookup && proxyerr.IsTimeout(err):
		return errLookupTimeout
	case isLookup:
		return errLookup
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.ENETDOWN), errors.Is(err, syscall.EHOSTUNREACH):
		return errNoRoute
	case errors.Is(err, syscall.EADDRNOTAVAIL): // offline, without IPv6, or out of source ports for this upstream
		return proxyerr.AttemptError(proxyerr.FaultUpstream, "connection_limit_reached",
			"the gateway has no source address for the upstream")
	case errors.Is(err, syscall.ECONNREFUSED):
		return ErrRefused
	case proxyerr.IsTimeout(err):
		return ErrSilent
	default:
		return errUnreachable
	}
}

// refusalError classifies an upstream's own status for a tunnel or a plain request.
func refusalError(status int) (e *proxyerr.Error) {
	details := fmt.Sprintf("the upstream proxy did not connect to the target: %d %s", status, http.StatusText(status))
	switch status {
	case http.StatusProxyAuthRequired, http.StatusUnauthorized: // tinyproxy sends 401 for a wrong password
		return proxyerr.LoginRefused(proxyerr.FaultUpstream)
	case http.StatusGatewayTimeout:
		e = proxyerr.AttemptTimeout(proxyerr.FaultTarget, "connection_timeout", details)
	case http.StatusPaymentRequired, http.StatusMethodNotAllowed, http.StatusTooManyRequests:
		e = proxyerr.AttemptError(proxyerr.FaultUnclear, "http_request_denied", details)
	case http.StatusForbidden:
		e = proxyerr.AttemptError(proxyerr.FaultTarget, "http_request_denied", details)
	default:
		e = proxyerr.AttemptError(proxyerr.FaultTarget, "destination_unavailable", details+unreachableAdvice)
	}
	e.Received = status
	return e
}

// unreachableAdvice follows a proxy's report that it could not reach a target. Proxies do not agree on a status for
// each cause, so it names the usual ones.
const unreachableAdvice = "; check that the target is up, and its name, port and scheme"
