package runport

import (
	"net/http"
	"strings"
)

// ClientKind tells apart the crawlers of one run, as far as their HTTP libraries differ.
//
// One crawler must not pass for several, because each would seem to have too few workers, and would be held although
// it obeys Retry-After. That rules out the User-Agent, which some crawlers change with each request, and the exact list
// of encodings, which differs between HTTP and HTTPS. Two crawlers of one kind only take longer to be recognised.
type ClientKind int

// Runs pass these values from one worker to the next, so they must keep their meaning.
const (
	basicClient       ClientKind = iota // wget, curl, urllib, and any client in a relayed tunnel
	compressingClient                   // requests, httpx, aiohttp, Go
	browserLikeClient                   // Scrapy, Node's fetch, browsers
	clientKinds
)

// ClientKindOf returns the kind of the client that has sent a request's header.
func ClientKindOf(header http.Header) ClientKind {
	switch {
	case header.Get("Accept-Language") != "":
		return browserLikeClient
	case strings.Contains(header.Get("Accept-Encoding"), "gzip"):
		return compressingClient
	default:
		return basicClient
	}
}
