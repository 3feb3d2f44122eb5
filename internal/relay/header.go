package relay

import (
	"bufio"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/net/http/httpguts"
)

// restoreRequest undoes the changes that net/http and ReverseProxy make to a request.
func restoreRequest(r *httputil.ProxyRequest) {
	in, out := r.In.Header, r.Out.Header
	r.Out.URL.RawQuery = r.In.URL.RawQuery
	r.Out.Trailer = r.In.Trailer // filled in when the body ends
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if values, ok := in[name]; ok && !httpguts.HeaderValuesContainsToken(in["Connection"], name) {
			out[name] = values
		}
	}
	out.Del("Te")
	dropImpliedCacheControl(out)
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

// impliedCacheControl is the value that net/http's parser adds on seeing "Pragma: no-cache".
var impliedCacheControl = sync.OnceValue(func() string {
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader("GET / HTTP/1.0\r\nPragma: no-cache\r\n\r\n")))
	if err != nil {
		return ""
	}
	return r.Header.Get("Cache-Control")
})

// dropImpliedCacheControl removes a Cache-Control header that the peer did not send. Browsers send
// the same text, so only the string's address tells the two apart. If that stops matching in a
// future Go release, the header stays.
func dropImpliedCacheControl(h http.Header) {
	value := h.Get("Cache-Control")
	//nolint:gosec // the addresses are only compared
	if value == "no-cache" && unsafe.StringData(value) == unsafe.StringData(impliedCacheControl()) {
		h.Del("Cache-Control")
	}
}
