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
	var e *proxyError
	switch {
	case status == http.StatusProxyAuthRequired, status == http.StatusUnauthorized && fromProxy(resp):
		e = loginRefused(faultUnclear)
	case !fromProxy(resp):
		return nil
	case blamesRequest(status), squidCode(resp) == "ERR_ONLY_IF_CACHED_MISS":
		e = badRequest(fmt.Sprintf("the upstream proxy rejected the request: %d %s", status, http.StatusText(status)))
		e.status, e.received = status, status
	default:
		e = refusalError(status)
	}
	e.undelivered = saysUndelivered(resp)
	return e
}

func fromProxy(resp *http.Response) bool {
	fromLocal := strings.HasPrefix(resp.Header.Get("Proxy-Status"), localProxyError)
	return resp.StatusCode >= http.StatusMultipleChoices && (squidCode(resp) != "" || fromTinyproxy(resp) || fromLocal)
}

func fromTinyproxy(resp *http.Response) bool {
	return resp.StatusCode >= http.StatusBadRequest && strings.HasPrefix(resp.Header.Get("Server"), "tinyproxy")
}

func squidCode(resp *http.Response) string {
	code, _, _ := strings.Cut(resp.Header.Get("X-Squid-Error"), " ")
	return code
}

// saysUndelivered reports whether an error page is one that a proxy sends before it reaches the site.
func saysUndelivered(resp *http.Response) bool {
	if fromTinyproxy(resp) {
		return resp.StatusCode < http.StatusInternalServerError || resp.Status == "500 Unable to connect"
	}
	switch squidCode(resp) {
	case "ERR_ACCESS_DENIED", "ERR_CACHE_ACCESS_DENIED", "ERR_CONNECT_FAIL", "ERR_DNS_FAIL":
		return true
	}
	return resp.Header.Get("Proxy-Status") == localProxyError+"destination_unavailable"
}

// blamesRequest reports whether every proxy would give a request this status.
func blamesRequest(status int) bool {
	return slices.Contains([]int{
		http.StatusBadRequest, http.StatusLengthRequired, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge,
		http.StatusRequestURITooLong, http.StatusExpectationFailed, http.StatusRequestHeaderFieldsTooLarge,
		http.StatusNotImplemented, http.StatusHTTPVersionNotSupported,
	}, status)
}
