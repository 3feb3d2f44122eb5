package http1

import (
	"bufio"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// MaxResponseHead is the size of the largest head that curl accepts. Chromium stops at 256 KiB.
const MaxResponseHead = 300 << 10

// ReadResponse reads the head of the next response to req, which may be an interim one. Its Body reads on from in,
// and fills its Trailer. Close is final only at the end of the body.
//
// Malformed header lines are dropped. Unlike in net/http, the Header keeps Trailer and Transfer-Encoding.
//
// An interim response is charged to interim, which must be the same for all responses to req.
func ReadResponse(in *bufio.Reader, req *http.Request, interim *InterimBudget) (*http.Response, error) {
	first, err := in.Peek(1)
	if err != nil {
		return nil, unexpectedEOF(err)
	}
	if first[0] == 0 { // the length of an HTTP/2 frame, after which a line break may never come
		return nil, ErrNotHTTP1
	}
	head := headReader{in: in, left: MaxResponseHead}
	line, err := head.startLine()
	if err != nil {
		return nil, err
	}
	res, err := parseStatusLine(oneLine(line))
	if err != nil {
		return nil, err
	}
	res.Request = req
	res.Header, err = head.header()
	if err != nil {
		return nil, err
	}
	if IsInterim(res.StatusCode) {
		if err := interim.Spend(MaxResponseHead - head.left); err != nil {
			return nil, err
		}
	}

	f, err := responseFraming(res, head.repairedFraming)
	if err != nil {
		return nil, err
	}
	res.Close = f.irregular || head.repaired || AsksToClose(res.Header, res.ProtoMinor == 0)
	res.ContentLength = f.length
	switch {
	case !HasBody(req.Method, res.StatusCode):
		// The fields of a 304, or of a response to HEAD, describe another response. But some sites do send the body
		// that they announce, and some clients wait for the last chunk.
		if f.chunked && req.Method != http.MethodHead {
			delete(res.Header, transferEncoding)
			res.Close = true
		}
		if f.length > 0 && res.StatusCode == http.StatusNoContent {
			res.Close = true
		}
		res.ContentLength = 0
		res.Body = http.NoBody
	case f.chunked:
		res.Trailer = http.Header{}
		res.Body = io.NopCloser(&chunkReader{in: in, trailer: res.Trailer, repaired: &res.Close})
	case f.length >= 0:
		res.Body = io.NopCloser(&lengthReader{in: in, left: f.length})
	default:
		res.Close = true
		res.Body = io.NopCloser(in)
	}
	return res, nil
}

// parseStatusLine allows a byte order mark, any case and spacing, and any version from 1 on.
func parseStatusLine(line string) (*http.Response, error) {
	protocol, rest, _ := strings.Cut(strings.TrimLeft(line, whitespace+"\uFEFF"), "/")
	space := strings.IndexAny(rest, whitespace)
	if !strings.EqualFold(protocol, "HTTP") || space < 0 {
		return nil, errStatusLine
	}
	version := rest[:space]
	status := strings.TrimLeft(rest[space:], whitespace)
	reason := strings.TrimLeft(status, digits)
	code := strings.TrimSuffix(status, reason)
	if !isVersion(version) || len(code) != 3 || code[0] == '0' {
		return nil, errStatusLine
	}
	if !strings.HasPrefix(reason, " ") {
		status = code + " " + reason
	}
	res := &http.Response{Status: status, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}
	res.StatusCode, _ = strconv.Atoi(code)
	if version == "1.0" || version == "1" {
		res.Proto = "HTTP/1.0"
		res.ProtoMinor = 0
	}
	return res, nil
}

const digits = "0123456789"

// isVersion accepts a digit from 1 to 9, which a dot and another digit may follow.
func isVersion(text string) bool {
	isDigit := func(s string) bool { return len(s) == 1 && strings.Contains(digits, s) }
	major, minor, hasMinor := strings.Cut(text, ".")
	return isDigit(major) && major != "0" && (!hasMinor || isDigit(minor))
}

// HasBody reports whether a response with this status to a request with this method can have a body.
func HasBody(method string, status int) bool {
	bodiless := status < http.StatusOK || status == http.StatusNoContent || status == http.StatusNotModified
	return method != http.MethodHead && !bodiless
}

// WriteResponseHead writes the head of a response to req, and uses up h. status is a code, a space and a reason
// phrase. Errors of w are left for Flush to report.
func WriteResponseHead(w *bufio.Writer, req *http.Request, status string, h http.Header) {
	writeLine(w, version(req), " ", oneLine(status))
	writeFields(w, h)
}
