package history

import (
	"crypto/sha256"
	"encoding/binary"
	"net/http"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// Asked is what the gateway knows of a request.
type Asked struct {
	HTTP *http.Request // whose Body is not read
	URL  string
	Site string
	// Route is whatever else chooses the server or the exits, such as a region in the proxy user name.
	Route string

	// Body is without the boundary of a multipart form. HasLongBody is set instead if it is too long to compare.
	Body        []byte
	HasLongBody bool
	// IsNoPage is set for robots.txt, and for what a browser sends by itself, such as a request for an image or a beacon.
	IsNoPage bool
}

// Request is the part of a request that decides which answer it may get.
type Request struct {
	// key stands for all but the cookies. It is zero if the request cannot be compared with another.
	key     key
	cookies cookies
	session sessionID
	site    siteID
	kind    kind

	siteName string
	url      string
	method   string
	// encodings is the Accept-Encoding of a browser, which is not in key. It is nil for any other client.
	encodings []string
	// validators has the conditions of a read, which are not in key. A site may ignore them, and so may a history. A
	// crawler such as "wget --mirror" sends them only once it has the page, and would otherwise get no answer from disk.
	validators string
}

type key [16]byte

// short is all that the index has of a key. The answer's record has the whole.
func (k key) short() uint64 { return binary.BigEndian.Uint64(k[:]) }

type siteID uint32

// kind says what a request can show about its session. Its values are stored.
type kind uint8

const (
	kindOther kind = iota
	kindPage       // a GET of the crawler
	kindForm       // a request of the crawler that may change something at the site

	// These are only in an index, and have no record.
	kindUnsaved    // a page for which the next run must ask the site
	kindFreshStart // the run has had none of the site's earlier answers, so its own replace them
)

// NewRequest keeps nothing of a.HTTP that the gateway changes later.
func NewRequest(a *Asked) *Request {
	r := &Request{
		cookies:  parseCookies(a.HTTP.Header["Cookie"]),
		site:     siteID(shortHash(a.Site)),
		kind:     kindOf(a),
		siteName: a.Site,
		url:      a.URL,
		method:   a.HTTP.Method,
	}
	r.session = r.cookies.sessionAt(r.site)

	if isRead(r.method) {
		header := a.HTTP.Header
		r.validators = strings.Join(slices.Concat(header["If-None-Match"], header["If-Modified-Since"]), ", ")
	}

	isBrowser := claimsToBeBrowser(a.HTTP.UserAgent())
	if isBrowser {
		r.encodings = append([]string{"identity"}, http1.Elements(a.HTTP.Header["Accept-Encoding"])...)
	}
	if !a.HasLongBody {
		r.key = keyOf(a, isBrowser)
	}
	return r
}

func (r *Request) isComparable() bool { return r.key != key{} }

func isRead(method string) bool { return method == http.MethodGet || method == http.MethodHead }

func shortHash(text string) uint32 {
	return uint32(xxhash.Sum64String(text)) //nolint:gosec // any part of a hash will do
}

func kindOf(a *Asked) kind {
	if a.IsNoPage {
		return kindOther
	}
	switch a.HTTP.Method {
	case http.MethodGet:
		return kindPage
	case http.MethodHead, http.MethodOptions:
		return kindOther
	default:
		return kindForm
	}
}

// claimsToBeBrowser is false for "Mozilla/5.0 (compatible; ShopBot/1.0)", to which a site may give other pages.
func claimsToBeBrowser(userAgent string) bool {
	return strings.HasPrefix(userAgent, "Mozilla/") && !strings.Contains(userAgent, "compatible;")
}

func keyOf(a *Asked, isBrowser bool) key {
	const typicalHeaders, typicalBytes = 16, 1024
	names := make([]string, 0, typicalHeaders)
	for name := range a.HTTP.Header {
		names = append(names, name)
	}
	slices.Sort(names)

	text := make([]byte, 0, typicalBytes)
	text = appendWords(text, a.HTTP.Method, a.URL, a.HTTP.Host, a.Route, string(a.Body))
	for _, name := range names {
		isValidator := name == "If-None-Match" || name == "If-Modified-Since"
		if isIgnored(name) || (isValidator && isRead(a.HTTP.Method)) {
			continue
		}
		for _, value := range a.HTTP.Header[name] {
			if isBrowser {
				value = withoutFingerprint(name, value)
			}
			if name == "Content-Type" {
				value, _, _ = strings.Cut(value, "boundary=")
			}
			if value != "" || !isBrowser {
				text = appendWords(text, name, value)
			}
		}
	}
	sum := sha256.Sum256(text)
	return key(sum[:len(key{})])
}

// appendWords gives each word its length, which tells "ab" and "c" from "a" and "bc".
func appendWords(text []byte, words ...string) []byte {
	for _, word := range words {
		text = binary.AppendUvarint(text, uint64(len(word)))
		text = append(text, word...)
	}
	return text
}

// isIgnored reports whether a header is left out of a key.
func isIgnored(name string) bool {
	switch name {
	case "Cookie", "Host", "Content-Length": // these are compared in another way
	case http1.LayoutKey, "Connection", "Keep-Alive", "Te", "Priority", "Proxy-Connection", "Proxy-Authorization":
	case "Referer": // of several pages that link to one, a crawler may meet any first
	case "Traceparent", "Tracestate", "Baggage", "Sentry-Trace", "B3", "X-Request-Id", "X-Correlation-Id":
	case "X-Amzn-Trace-Id", "X-Cloud-Trace-Context", "Newrelic":
	default:
		return strings.HasPrefix(name, "X-B3-") || strings.HasPrefix(name, "X-Datadog-")
	}
	return true
}

// withoutFingerprint returns the part of a browser's header that chooses a page, or "". Crawlers that imitate a
// browser, such as Crawlee, draw the rest at random for each request.
func withoutFingerprint(name, value string) string {
	switch name {
	case "User-Agent":
		if strings.Contains(value, "Mobi") { // the usual test of a site that has other pages for phones
			return "Mobi"
		}
		return "Mozilla"
	case "Accept":
		first, _, _ := strings.Cut(value, ",")
		return first
	case "Accept-Encoding", "Dnt", "Sec-Gpc", "Upgrade-Insecure-Requests":
		return ""
	}
	if strings.HasPrefix(name, "Sec-Ch-") || strings.HasPrefix(name, "Sec-Fetch-") {
		return ""
	}
	return value
}

// canUse reports whether a response suits the headers of r that are not in its key.
func (r *Request) canUse(saved *answer) bool {
	if saved.StatusCode == http.StatusNotModified && saved.validators != r.validators {
		return false
	}
	if r.encodings == nil {
		return true
	}
	for _, encoding := range http1.Elements(saved.Header["Content-Encoding"]) {
		if !slices.Contains(r.encodings, strings.ToLower(encoding)) {
			return false
		}
	}
	return true
}
