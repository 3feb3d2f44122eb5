package gateway

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// localProxyError starts the Proxy-Status of the local provider's own errors.
const localProxyError = proxyName + "-local; error="

// errorPage returns the failure that an upstream's own response to a plain request stands for, or nil
// if the response is the site's. The page itself is never passed on, because it may quote the login.
//
// A site can send the same headers, so none of these failures ejects an upstream by itself.
func errorPage(resp *http.Response) *proxyError {
	status := resp.StatusCode
	squidError, _, _ := strings.Cut(resp.Header.Get("X-Squid-Error"), " ")
	tinyproxy := strings.HasPrefix(resp.Header.Get("Server"), "tinyproxy") && status >= http.StatusBadRequest
	local := strings.HasPrefix(resp.Header.Get("Proxy-Status"), localProxyError)
	switch {
	case status == http.StatusProxyAuthRequired, tinyproxy && status == http.StatusUnauthorized:
		e := loginRefused(faultUnclear)
		e.undelivered = squidError == "ERR_CACHE_ACCESS_DENIED" || tinyproxy
		return e
	case status < http.StatusMultipleChoices, squidError == "" && !tinyproxy && !local:
		return nil
	case blamesRequest(status), squidError == "ERR_ONLY_IF_CACHED_MISS":
		e := badRequest(fmt.Sprintf("the upstream proxy rejected the request: %d %s", status, http.StatusText(status)))
		e.status, e.received = status, status
		return e
	}
	e := refusalError(status)
	if e.fault == faultUpstream {
		e.fault = faultUnclear
	}
	e.undelivered = slices.Contains([]string{"ERR_ACCESS_DENIED", "ERR_CONNECT_FAIL", "ERR_DNS_FAIL"}, squidError) ||
		tinyproxy && (status == http.StatusForbidden || resp.Status == "500 Unable to connect") ||
		resp.Header.Get("Proxy-Status") == localProxyError+"destination_unavailable"
	return e
}

// blamesRequest reports whether every proxy would give a request this status.
func blamesRequest(status int) bool {
	return slices.Contains([]int{
		http.StatusBadRequest, http.StatusLengthRequired, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge,
		http.StatusRequestURITooLong, http.StatusExpectationFailed, http.StatusRequestHeaderFieldsTooLarge,
		http.StatusNotImplemented, http.StatusHTTPVersionNotSupported,
	}, status)
}
