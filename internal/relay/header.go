package relay

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// removeHopByHop removes the fields that concern only one connection (RFC 9110, section 7.6.1). Transfer-Encoding
// stays, since package http1 checks it against the body that it writes.
func removeHopByHop(h http.Header) {
	for _, name := range http1.Elements(h["Connection"]) {
		h.Del(name)
	}
	for _, name := range []string{
		"Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Proxy-Authorization", "Te", "Upgrade",
	} {
		delete(h, name)
	}
}

// ToHTTP2 removes from h what HTTP/2 cannot carry.
func ToHTTP2(h http.Header) {
	acceptsTrailers := httpguts.HeaderValuesContainsToken(h["Te"], "trailers")
	removeHopByHop(h)
	delete(h, "Transfer-Encoding")
	if acceptsTrailers { // gRPC requires it
		h.Set("Te", "trailers")
	}
	isInvalid := func(value string) bool { return !httpguts.ValidHeaderFieldValue(value) }
	for name, values := range h {
		if !httpguts.ValidHeaderFieldName(name) {
			delete(h, name)
		} else if slices.ContainsFunc(values, isInvalid) {
			h[name] = slices.DeleteFunc(slices.Clone(values), isInvalid)
		}
	}
}

// IsUpgrade reports whether r asks to switch protocols.
func IsUpgrade(r *http.Request) bool {
	return r.Header.Get("Upgrade") != "" && httpguts.HeaderValuesContainsToken(r.Header["Connection"], "Upgrade")
}

// isIntercepted reports whether r comes from inside TLS. Its client then believes that it is talking to the site, so
// even the hop-by-hop fields are meant for that.
func isIntercepted(r *http.Request) bool { return r.URL.Scheme == "https" }

// requestHeader returns the header with which r is passed on.
func requestHeader(r *http.Request) http.Header {
	h := maps.Clone(r.Header)
	announceTrailer(h, r.Trailer)
	if isIntercepted(r) {
		delete(h, "Proxy-Authorization") // some clients repeat their proxy's login inside the tunnel
		return h
	}
	removeHopByHop(h)
	if IsUpgrade(r) {
		h["Connection"] = []string{"Upgrade"}
		h["Upgrade"] = r.Header["Upgrade"]
	}
	return h
}

// adaptResponseHeader turns the header of a response to r into the one for r's client.
func adaptResponseHeader(h http.Header, r *http.Request) {
	switch {
	case r.ProtoAtLeast(2, 0):
		ToHTTP2(h)
	case isIntercepted(r): // the client's connection outlives those to the site
		delete(h, "Connection")
		delete(h, "Keep-Alive")
	default:
		removeHopByHop(h)
	}
}

// announceTrailer restores the Trailer field that net/http takes out of an HTTP/2 message.
func announceTrailer(h, trailer http.Header) {
	if _, wasHTTP1 := h[http1.LayoutKey]; !wasHTTP1 && len(trailer) > 0 {
		h.Set("Trailer", strings.Join(slices.Sorted(maps.Keys(trailer)), ", "))
	}
}

// canonical returns fields under their canonical names.
func canonical(written http.Header) http.Header {
	h := http.Header{}
	for name, values := range written {
		for _, value := range values {
			h.Add(name, value)
		}
	}
	return h
}
