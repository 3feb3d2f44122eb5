package upstream

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// localProxyError starts the Proxy-Status of the local provider's own errors.
const localProxyError = proxyerr.ProxyName + "-local; error="

// errorPage returns the failure that an upstream's own response to a plain request stands for, or nil
// if the response is the site's. The page itself is never passed on, because it may quote the login.
//
// A site can send the same headers, so none of these failures ejects an upstream by itself, or makes
// it safe to repeat a POST.
func errorPage(resp *http.Response, l basicauth.Login) *proxyerr.Error {
	if e := vendorPage(resp, l, proxyerr.FaultUnclear); e != nil {
		return e
	}
	status := resp.StatusCode
	switch {
	case status == http.StatusProxyAuthRequired, status == http.StatusUnauthorized && fromProxy(resp):
		return proxyerr.LoginRefused(proxyerr.FaultUnclear)
	case !fromProxy(resp):
		return nil
	case blamesRequest(status), strings.HasPrefix(resp.Header.Get("X-Squid-Error"), "ERR_ONLY_IF_CACHED_MISS"):
		e := proxyerr.BadRequest(
			fmt.Sprintf("the upstream proxy rejected the request: %d %s", status, http.StatusText(status)))
		e.Status = status
		e.Received = status
		return e
	case status == http.StatusBadGateway, status == http.StatusServiceUnavailable, status == http.StatusGatewayTimeout:
		e := refusalError(status)
		e.Details = fmt.Sprintf("the upstream proxy got no response from the target: %d %s%s",
			status, http.StatusText(status), unreachableAdvice)
		return withCause(e, resp.Header)
	default:
		e := refusalError(status)
		e.Details = ownPageDetails(status)
		return withCause(e, resp.Header)
	}
}

func ownPageDetails(status int) string {
	details := fmt.Sprintf("the upstream proxy sent its own error page: %d %s", status, http.StatusText(status))
	return strings.TrimSpace(details) // a status such as 525 has no text
}

func fromProxy(resp *http.Response) bool {
	h := resp.Header
	squid, local := h.Get("X-Squid-Error") != "", strings.HasPrefix(h.Get("Proxy-Status"), localProxyError)
	tinyproxy := strings.HasPrefix(h.Get("Server"), "tinyproxy")
	return resp.StatusCode >= http.StatusMultipleChoices && (squid || tinyproxy || local)
}

// blamesRequest reports whether every proxy would give a request this status.
func blamesRequest(status int) bool {
	return slices.Contains([]int{
		http.StatusBadRequest, http.StatusLengthRequired, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge,
		http.StatusRequestURITooLong, http.StatusExpectationFailed, http.StatusRequestHeaderFieldsTooLarge,
		http.StatusNotImplemented, http.StatusHTTPVersionNotSupported,
	}, status)
}
