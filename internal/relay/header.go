package relay

import (
	"net/http"
	"net/http/httputil"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// restoreRequest undoes the changes that net/http and ReverseProxy make to a request.
//
// One change remains, in responses too: net/http's parser adds "Cache-Control: no-cache" to a message
// that has "Pragma: no-cache" and no Cache-Control header. The result cannot be told from a message
// that was sent with both. For a request, the two mean the same (RFC 7234, section 5.4).
func restoreRequest(r *httputil.ProxyRequest) {
	in, out := r.In.Header, r.Out.Header
	r.Out.URL.RawQuery = r.In.URL.RawQuery
	r.Out.Trailer = r.In.Trailer // filled in when the body ends
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if values, ok := in[name]; ok && !httpguts.HeaderValuesContainsToken(in["Connection"], name) {
			out[name] = values
		}
	}
	if !r.In.ProtoAtLeast(2, 0) { // in HTTP/2, it can only say "trailers", which gRPC requires
		out.Del("Te")
	}
	if len(out["User-Agent"]) > 1 || out.Get("User-Agent") == "" {
		force(out, "User-Agent")
	}
	switch r.In.Method {
	case http.MethodPost, http.MethodPut, http.MethodPatch: // net/http always sends their length
	default:
		if r.In.ContentLength == 0 {
			force(out, "Content-Length")
		}
	}
}

// preserveResponse keeps the HTTP server from adding or removing headers.
func preserveResponse(h http.Header, code int) {
	if !statusHasBody(code) {
		force(h, "Content-Length")
		force(h, "Content-Type")
	}
	for _, name := range []string{"Date", "Content-Type"} {
		if _, ok := h[name]; !ok {
			h[name] = nil
		}
	}
}

func statusHasBody(code int) bool {
	return code != http.StatusNoContent && code != http.StatusNotModified
}

// force moves a header that net/http would omit to a non-canonical key, which is sent as it is.
func force(h http.Header, name string) {
	if values, ok := h[name]; ok {
		delete(h, name)
		h[strings.ToLower(name)] = values
	}
}
