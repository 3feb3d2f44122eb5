package relay

import (
	"net/http"
	"strings"
)

// Repeatable reports whether r may be sent again if its connection turns out to be closed.
func Repeatable(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return r.ContentLength == 0
	}
	return false
}

// PathAndQuery returns those parts of r's target, byte for byte as the client wrote them.
func PathAndQuery(r *http.Request) string {
	if strings.HasPrefix(r.RequestURI, "/") {
		return r.RequestURI
	}
	_, rest, absolute := strings.Cut(r.RequestURI, "://")
	if !absolute {
		return r.URL.RequestURI()
	}
	if i := strings.IndexAny(rest, "/?"); i >= 0 {
		return "/" + strings.TrimPrefix(rest[i:], "/")
	}
	return "/"
}

// RejectsConnection reports whether res asks for its request on another connection (RFC 9110, sections 15.5.9 and
// 15.5.20). A server that closes an idle connection may send a 408, which then crosses the next request.
func RejectsConnection(res *http.Response) bool {
	return res.StatusCode == http.StatusRequestTimeout || res.StatusCode == http.StatusMisdirectedRequest
}
