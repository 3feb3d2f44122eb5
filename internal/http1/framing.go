package http1

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
)

const (
	contentLength    = "Content-Length"
	transferEncoding = "Transfer-Encoding"
	chunked          = "chunked"
)

func isFramingField(name string) bool {
	return strings.EqualFold(name, contentLength) || strings.EqualFold(name, transferEncoding)
}

// framing says where a message's body ends (RFC 9112, section 6.3).
type framing struct {
	length  int64 // -1 if the head gives none
	chunked bool
	// irregular is set if the sender has broken the rules, and so cannot be trusted with another message.
	irregular bool
}

// Length returns the Content-Length of h, or -1 without one. The same number may be given several times.
func Length(h http.Header) (int64, error) {
	length := int64(-1)
	for _, text := range Elements(h[contentLength]) {
		n, err := strconv.ParseUint(text, 10, 63)
		conflicts := length >= 0 && int64(n) != length
		if err != nil || conflicts {
			return 0, errLength
		}
		length = int64(n)
	}
	return length, nil
}

// tidyFraming returns the framing of a message, and leaves at most one field in h that describes it.
func tidyFraming(h http.Header, isChunked bool) (framing, error) {
	length, err := Length(h)
	if err != nil {
		return framing{}, err
	}
	if isChunked { // chunks override a length
		delete(h, contentLength)
		return framing{length: -1, chunked: true, irregular: length >= 0}, nil
	}
	lengths := Elements(h[contentLength])
	if len(lengths) > 1 {
		h[contentLength] = lengths[:1]
	}
	return framing{length: length, irregular: len(lengths) > 1}, nil
}

func requestFraming(req *http.Request) (framing, error) {
	codings, isChunked := req.Header[transferEncoding]
	if isChunked {
		if len(codings) > 1 || !isCoding(codings[0], chunked) {
			return framing{}, ErrTransferCoding
		}
		if IsHTTP10(req) {
			return framing{}, errAmbiguous
		}
	}
	return tidyFraming(req.Header, isChunked)
}

// responseFraming is more lenient than requestFraming, because a crawler cannot correct a site. repaired says
// that a field about the length was malformed.
func responseFraming(res *http.Response, repaired bool) (framing, error) {
	h := res.Header
	written := Elements(h[transferEncoding])
	codings, err := tidyCodings(written, res.Request)
	if err != nil {
		return framing{}, err
	}
	isChunked := len(codings) > 0

	// Some clients ignore a field such as "Content-Length : 4", and chunks in HTTP/1.0. If no other field gives a
	// length, the site can have meant only one thing.
	chunkedHTTP10 := isChunked && res.ProtoMinor == 0
	disputed := repaired || chunkedHTTP10
	if disputed && len(h[contentLength])+len(h[transferEncoding]) > 1 {
		return framing{}, errAmbiguous
	}

	delete(h, transferEncoding)
	if isChunked {
		h.Set(transferEncoding, strings.Join(codings, ", "))
	}
	_, lengthErr := Length(h)
	needsLength := !isChunked && HasBody(res.Request.Method, res.StatusCode)
	if lengthErr != nil && !needsLength {
		delete(h, contentLength)
	}
	f, err := tidyFraming(h, isChunked)
	f.irregular = f.irregular || disputed || lengthErr != nil || len(codings) != len(written)
	return f, err
}

// tidyCodings returns the transfer codings that have been applied to a response: none, or a list that ends in chunked.
// Where both an application and its server announce chunks, there is still only one layer of them.
func tidyCodings(written []string, req *http.Request) ([]string, error) {
	codings := slices.DeleteFunc(slices.Clone(written), func(c string) bool { return c == "" || isCoding(c, "identity") })
	codings = slices.CompactFunc(codings, func(a, b string) bool { return isCoding(a, chunked) && isCoding(b, chunked) })
	if len(codings) == 0 {
		return nil, nil
	}
	last := len(codings) - 1
	if !isCoding(codings[last], chunked) {
		return nil, ErrTransferCoding
	}
	for _, coding := range codings[:last] {
		if isCoding(coding, chunked) || !acceptsCoding(req, coding) {
			return nil, ErrTransferCoding
		}
	}
	return codings, nil
}

// acceptsCoding reports whether the client has offered to decode a transfer coding.
func acceptsCoding(req *http.Request, coding string) bool {
	return !IsHTTP10(req) && slices.ContainsFunc(Elements(req.Header["Te"]), func(offer string) bool {
		name, _, _ := strings.Cut(offer, ";")
		return isCoding(name, coding)
	})
}

// isCoding also compares the lengths, because EqualFold takes the Kelvin sign for a k.
func isCoding(text, name string) bool { return len(text) == len(name) && strings.EqualFold(text, name) }

// SetFraming makes h announce a body of the given length, or in chunks if that is -1. A field that is already right
// stays as it was written.
func SetFraming(h http.Header, length int64) {
	if length < 0 {
		delete(h, contentLength)
		if len(h[transferEncoding]) == 0 {
			h.Set(transferEncoding, chunked)
		}
		return
	}
	delete(h, transferEncoding)
	announced, err := strconv.ParseUint(h.Get(contentLength), 10, 63)
	if err != nil || int64(announced) != length || len(h[contentLength]) > 1 {
		h.Set(contentLength, strconv.FormatInt(length, 10)) //nolint:gosec // the other field is deleted above
	}
}
