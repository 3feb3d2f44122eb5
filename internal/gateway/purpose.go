package gateway

import (
	"bytes"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/relay"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// This file reads from the head of a request what its client wants. Only a run needs that.

// intent is what the client of a run wants of a request. It is zero for any other client.
type intent struct {
	purpose    runlink.Purpose
	clientKind runport.ClientKind
	// mayBeIncidental is set if a browser may have sent the request for a page or for itself, and not for the crawler.
	// A browser drops such a request whenever it leaves the page.
	mayBeIncidental bool

	page uint64 // see pageOf

	// asked is the start of the request's record. A tunnel has none, because it may be idle for hours.
	asked *runlink.Request
}

// intentOf takes a request with an absolute URL. It may replace its Body.
func intentOf(req *http.Request, hostport string) intent {
	in := intent{purpose: purposeOf(req), page: pageOf(req, hostport)}
	in.clientKind = runport.ClientKindOf(req.Header)
	if in.purpose == runlink.ForBrowser {
		return in
	}

	in.asked = askedBy(req)
	in.asked.Purpose = in.purpose
	if isPartOfPage(req) || req.URL.Path == robots.Path {
		in.asked.IsNoPage = true
		in.asked.URL = ""
	}
	destination := req.Header.Get("Sec-Fetch-Dest")
	in.mayBeIncidental = destination == "empty" || (destination == "" && mayBeUnmarkedAsset(req))
	return in
}

// isPartOfPage reports whether it is certain that a browser has sent a request for a page, and not for the crawler.
func isPartOfPage(req *http.Request) bool {
	h := req.Header
	if h.Get("Sec-Purpose") != "" || (namesBrowser(req) && relay.IsUpgrade(req)) { // a prefetch, or a WebSocket
		return true
	}
	switch h.Get("Sec-Fetch-Dest") {
	case "document":
		return false
	case "empty": // which scrapers copy from the requests of a page's scripts, though hardly from a beacon
		return h.Get("Sec-Fetch-Mode") == "no-cors" && req.Referer() != ""
	case "":
		accept := h.Get("Accept")
		return mayBeUnmarkedAsset(req) && (strings.HasPrefix(accept, "image/") || strings.HasPrefix(accept, "text/css"))
	default:
		return true
	}
}

// mayBeUnmarkedAsset is for plain HTTP, over which browsers send no Sec-Fetch-Dest.
func mayBeUnmarkedAsset(req *http.Request) bool {
	acceptsPage := strings.Contains(req.Header.Get("Accept"), "text/html")
	// A crawler may replace Chromium's User-Agent. Chromium still writes keep-alive in lower case, unlike curl and wget.
	isBrowser := namesBrowser(req) || req.Header.Get("Proxy-Connection") == "keep-alive"
	return req.URL.Scheme == "http" && isBrowser && req.Referer() != "" && !acceptsPage
}

func namesBrowser(req *http.Request) bool { return strings.HasPrefix(req.UserAgent(), "Mozilla/") }

// askedBy returns a record with the request's URL, and with the ID that its retries will have.
func askedBy(req *http.Request) *runlink.Request {
	asked := &runlink.Request{URL: urlOf(req)}
	if req.Method == http.MethodGet {
		asked.ID = xxhash.Sum64String(asked.URL + closedRangeOf(req))
		return asked
	}

	asked.Method = req.Method
	body, isKnown := peekBody(req)
	switch {
	case isKnown: // the pages of a search or of a GraphQL API share their URL, and differ only in their bodies
		asked.ID = xxhash.Sum64(fmt.Appendf(nil, "%s %s %s", req.Method, asked.URL, withoutBoundary(req, body)))
	case req.Method == http.MethodPut: // its URL names a file, which may be sent in several parts
		part := req.Header.Get("Content-Range")
		asked.ID = xxhash.Sum64(fmt.Appendf(nil, "%s %s %d %s", req.Method, asked.URL, req.ContentLength, part))
	default:
		asked.ID = runlink.UniqueID()
		asked.IsUnique = true
	}
	return asked
}

func urlOf(req *http.Request) string {
	return req.URL.Scheme + "://" + req.URL.Host + escapeInvalidUTF8(relay.PathAndQuery(req))
}

// withoutBoundary removes the boundary of a multipart form from its body, because that differs in each try.
func withoutBoundary(req *http.Request, body []byte) []byte {
	if len(body) == 0 {
		return body
	}
	_, parameters, _ := mime.ParseMediaType(req.Header.Get("Content-Type"))
	if parameters["boundary"] == "" {
		return body
	}
	return bytes.ReplaceAll(body, []byte(parameters["boundary"]), nil)
}

// closedRangeOf returns the part of a file that a request asks for, or "". A range without an end asks for all the
// rest, as the retry of a download does.
func closedRangeOf(req *http.Request) string {
	ranges := req.Header.Get("Range")
	if strings.HasSuffix(ranges, "-") {
		return ""
	}
	return ranges
}

// peekBody returns a small body, and leaves it to be read again.
func peekBody(req *http.Request) (body []byte, isKnown bool) {
	switch {
	case req.ContentLength == 0:
		return nil, true
	case req.ContentLength < 0, req.ContentLength > maxReplayBytes, req.Header.Get("Expect") != "":
		return nil, false
	}
	body, err := io.ReadAll(req.Body)
	if err != nil {
		// The next reader must meet the error too, or it would send a part of the body as if that were all.
		req.Body = io.NopCloser(io.MultiReader(bytes.NewReader(body), req.Body))
		return body, false
	}
	req.Body = io.NopCloser(bytes.NewReader(body))
	return body, true
}

// escapeInvalidUTF8 keeps the bytes of a path in another encoding, which JSON would replace.
func escapeInvalidUTF8(path string) string {
	if utf8.ValidString(path) {
		return path
	}
	var escaped strings.Builder
	for _, b := range []byte(path) {
		if b < utf8.RuneSelf {
			escaped.WriteByte(b)
		} else {
			escaped.WriteString("%" + strings.ToUpper(strconv.FormatUint(uint64(b), 16)))
		}
	}
	return escaped.String()
}

// purposeOf returns what a request is for, as far as its head shows that.
func purposeOf(req *http.Request) runlink.Purpose {
	switch {
	case isBrowsersOwn(req):
		return runlink.ForBrowser
	case req.Header.Get("Sec-Fetch-Dest") == "script":
		return runlink.ForScript
	case siterule.IsAsset(req):
		return runlink.ForOtherAsset
	case req.Method == http.MethodPost, req.Method == http.MethodPut, req.Method == http.MethodPatch,
		req.Method == http.MethodDelete:
		return runlink.ForUpload
	default:
		return runlink.ForPage
	}
}

// isBrowsersOwn reports whether a browser has sent a request for itself, such as a check for updates.
//
// Sec-Fetch-Site: none says that no page has caused the request, but that is not enough. Scrapers copy it from a
// navigation, with or without the other headers, and Node's fetch then replaces the mode with its own. A request that
// is wrongly left out hides a lost page, so all three headers must be those of Chromium's own requests.
func isBrowsersOwn(req *http.Request) bool {
	if isFirefoxsOwn(req) {
		return true
	}
	h := req.Header
	// Chromium asks for updates and for the time over plain HTTP too, and then sends no Sec-Fetch-*.
	if h.Get("X-Goog-Update-Updater") != "" || strings.HasPrefix(req.URL.RawQuery, "cup2key=") {
		return true
	}
	return h.Get("Sec-Fetch-Site") == "none" && h.Get("Sec-Fetch-Mode") == "no-cors" && h.Get("Sec-Fetch-Dest") == "empty"
}

// isFirefoxsOwn goes by the host, because Firefox sends its own requests without any mark.
func isFirefoxsOwn(req *http.Request) bool {
	isForPage := req.Referer() != "" || strings.Contains(req.Header.Get("Accept"), "text/html")
	if isForPage || !strings.Contains(req.UserAgent(), " Firefox/") {
		return false
	}
	isBelow := func(domain string) bool { return strings.HasSuffix(req.URL.Hostname(), domain) }
	return slices.ContainsFunc([]string{".mozilla.com", ".mozilla.net", ".mozilla.org", ".firefox.com"}, isBelow)
}

// pageOf returns the hash of the URL of a GET, and otherwise 0. With another method, one URL can stand for many pages.
func pageOf(req *http.Request, hostport string) uint64 {
	if req.Method != http.MethodGet {
		return 0
	}
	return uint64(pacing.PageOf(hostport, req.URL))
}
