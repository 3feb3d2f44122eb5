package http1

import (
	"bufio"
	"cmp"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"unicode"

	"golang.org/x/net/http/httpguts"
)

// ReadRequest reads a head of at most limit bytes. The request's Body reads on from in, and fills its Trailer.
//
// Its RequestURI is the target as written. Unlike in net/http, its Header keeps Trailer and Transfer-Encoding.
func ReadRequest(in *bufio.Reader, limit int) (*http.Request, error) {
	head := headReader{in: in, left: limit}
	line, err := head.startLine()
	if err != nil {
		return nil, err
	}
	req, err := parseRequestLine(line)
	if err != nil {
		return nil, err
	}
	req.Header, err = head.header()
	if err != nil {
		return nil, err
	}
	if head.repaired {
		return nil, errField
	}
	if err := takeHost(req); err != nil {
		return nil, err
	}

	f, err := requestFraming(req)
	if err != nil {
		return nil, err
	}
	req.Close = f.irregular || AsksToClose(req.Header, IsHTTP10(req))
	switch {
	case f.chunked:
		req.ContentLength = -1
		req.Trailer = http.Header{}
		req.Body = io.NopCloser(&chunkReader{in: in, trailer: req.Trailer})
	case f.length > 0:
		req.ContentLength = f.length
		req.Body = io.NopCloser(&lengthReader{in: in, left: f.length})
	default:
		req.Body = http.NoBody
	}
	return req, nil
}

func parseRequestLine(line string) (*http.Request, error) {
	method, rest, _ := strings.Cut(line, " ")
	target, version, _ := strings.Cut(rest, " ")
	major, minor, isVersion := http.ParseHTTPVersion(version)
	if !isVersion || !ValidRequestLine(method, target) {
		return nil, errRequestLine
	}
	if major != 1 {
		return nil, ErrVersion
	}
	u, err := parseTarget(method, target)
	if err != nil {
		return nil, errRequestLine
	}
	return &http.Request{Method: method, RequestURI: target, URL: u, Proto: version, ProtoMajor: 1, ProtoMinor: minor}, nil
}

// ValidRequestLine reports whether a method and a target can be written in HTTP/1.
func ValidRequestLine(method, target string) bool {
	isSpaceOrControl := func(r rune) bool { return r <= ' ' || r == unicode.MaxASCII }
	isToken := httpguts.ValidHeaderFieldName(method)
	return isToken && target != "" && !strings.ContainsFunc(target, isSpaceOrControl)
}

func parseTarget(method, target string) (*url.URL, error) {
	if method == http.MethodConnect && !strings.HasPrefix(target, "/") {
		return url.Parse("//" + target)
	}
	u, err := url.ParseRequestURI(target)
	if err != nil { // browsers send a path such as /100% as it is
		return url.ParseRequestURI(strings.ReplaceAll(target, "%", "%25"))
	}
	return u, nil
}

// takeHost moves the Host header to req.Host. A host in the target overrides it (RFC 9112, section 3.2.2).
func takeHost(req *http.Request) error {
	count := len(req.Header["Host"])
	host := req.Header.Get("Host")
	missing := count == 0 && !IsHTTP10(req) && req.Method != http.MethodConnect
	if missing || count > 1 || !httpguts.ValidHostHeader(host) {
		return errHost
	}
	req.Host = cmp.Or(req.URL.Host, host)
	delete(req.Header, "Host")
	return nil
}

// IsHTTP10 reports whether req was received in HTTP/1.0.
func IsHTTP10(req *http.Request) bool { return req.ProtoMajor == 1 && req.ProtoMinor == 0 }

func version(req *http.Request) string {
	if IsHTTP10(req) {
		return "HTTP/1.0"
	}
	return "HTTP/1.1"
}

// WriteRequestHead writes the head of req with the given target. Its framing follows req.ContentLength, whatever
// the header says. Errors of w are left for Flush to report.
func WriteRequestHead(w *bufio.Writer, req *http.Request, target string) error {
	if !ValidRequestLine(req.Method, target) {
		return errRequestLine
	}
	host, err := httpguts.PunycodeHostPort(cmp.Or(req.Host, req.URL.Host))
	if err != nil {
		return errHost
	}
	h := maps.Clone(req.Header)
	h.Set("Host", host)
	_, wasHTTP1 := h[LayoutKey]
	if !wasHTTP1 {
		h[LayoutKey] = []string{"Host: "}
	}

	// HTTP/2 needs no length for an empty body, but an HTTP/1 server may answer 411 without one.
	usuallyHasBody := req.Method == http.MethodPost || req.Method == http.MethodPut || req.Method == http.MethodPatch
	needsZeroLength := usuallyHasBody && !wasHTTP1
	announcesBody := len(h[contentLength])+len(h[transferEncoding]) > 0
	if req.ContentLength != 0 || announcesBody || needsZeroLength {
		SetFraming(h, req.ContentLength)
	}
	writeLine(w, req.Method, " ", target, " ", version(req))
	writeFields(w, h)
	return nil
}

// IsFromWget2 also recognises wget2 under a User-Agent of the crawl's own, by an encoding that no other client offers.
func IsFromWget2(r *http.Request) bool {
	return strings.HasPrefix(r.UserAgent(), "wget2/") || strings.Contains(r.Header.Get("Accept-Encoding"), "lzma")
}
