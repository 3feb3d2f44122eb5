package gateway

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"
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
	referral   referral
	clientKind runport.ClientKind
	// mayBeIncidental is set if a browser may have sent the request for a page or for itself, and not for the crawler.
	// A browser drops such a request whenever it leaves the page.
	mayBeIncidental bool

	link   uint64 // see linkOf
	page   uint64 // see pageOf
	caller uint64 // see runport.Result.Client

	// wanted is nil unless the crawler would miss an answer. A tunnel has none, because it may be idle for hours.
	wanted *runlink.Page
}

// intentOf takes a request with an absolute URL. It may replace its Body.
func intentOf(req *http.Request, hostport string) intent {
	in := intent{purpose: purposeOf(req), link: linkOf(req), page: pageOf(req, hostport)}
	in.clientKind = runport.ClientKindOf(req.Header)
	in.referral = referralOf(req, in.purpose)
	// Clients often give an upload another timeout than a page.
	in.caller = xxhash.Sum64String(req.UserAgent()) ^ xxhash.Sum64String(req.Method)

	if isPartOfPage(req) || in.purpose == runlink.ForBrowser || req.URL.Path == robots.Path {
		return in
	}
	in.wanted = wantedPage(req)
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
	return req.URL.Scheme == "http" && namesBrowser(req) && req.Referer() != "" && !acceptsPage
}

func namesBrowser(req *http.Request) bool { return strings.HasPrefix(req.UserAgent(), "Mozilla/") }

func wantedPage(req *http.Request) *runlink.Page {
	page := &runlink.Page{URL: req.URL.Scheme + "://" + req.URL.Host + escapeInvalidUTF8(relay.PathAndQuery(req))}
	if req.Method == http.MethodGet {
		page.ID = xxhash.Sum64String(page.URL)
		return page
	}

	// The pages of a search or of a GraphQL API share their URL. Without the body, only its length tells them apart.
	body, isKnown := peekBody(req)
	page.Method = strings.Clone(req.Method)
	page.IsShared = !isKnown
	page.ID = xxhash.Sum64(fmt.Appendf(nil, "%s %s %d %s", req.Method, page.URL, req.ContentLength, body))
	return page
}

// peekBody returns a small body, and leaves it to be read again. It leaves out a form with parts, whose boundary
// differs in each try.
func peekBody(req *http.Request) (body []byte, isKnown bool) {
	hasParts := strings.HasPrefix(req.Header.Get("Content-Type"), "multipart/")
	switch {
	case req.ContentLength == 0:
		return nil, true
	case hasParts, req.ContentLength < 0, req.ContentLength > maxReplayBytes, req.Header.Get("Expect") != "":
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
	case req.Method == http.MethodPost, req.Method == http.MethodPut, req.Method == http.MethodPatch:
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
	h := req.Header
	// Chromium asks for updates and for the time over plain HTTP too, and then sends no Sec-Fetch-*.
	if h.Get("X-Goog-Update-Updater") != "" || strings.HasPrefix(req.URL.RawQuery, "cup2key=") {
		return true
	}
	return h.Get("Sec-Fetch-Site") == "none" && h.Get("Sec-Fetch-Mode") == "no-cors" && h.Get("Sec-Fetch-Dest") == "empty"
}

// referral is whether a request for a page names the page that has led to it. It tells a run's lost sites from its
// broken links.
type referral uint8

const (
	notForPage referral = iota // or hidden in a tunnel
	withReferer
	withoutReferer
)

// referralOf leaves out what a browser loads for a page. That has a Referer even if the crawler's own links have none.
func referralOf(req *http.Request, purpose runlink.Purpose) referral {
	destination := cmp.Or(req.Header.Get("Sec-Fetch-Dest"), "document")
	switch {
	case purpose != runlink.ForPage, destination != "document", req.URL.Path == robots.Path:
		return notForPage
	case req.Referer() != "":
		return withReferer
	default:
		return withoutReferer
	}
}

// linkOf returns the hash of a request's path and query if it has a Referer, and otherwise 0.
func linkOf(req *http.Request) uint64 {
	if req.Referer() == "" {
		return 0
	}
	return xxhash.Sum64String(req.URL.RequestURI())
}

// pageOf returns the hash of the URL of a GET, and otherwise 0. With another method, one URL can stand for many pages.
func pageOf(req *http.Request, hostport string) uint64 {
	if req.Method != http.MethodGet {
		return 0
	}
	return uint64(pacing.PageOf(hostport, req.URL))
}
