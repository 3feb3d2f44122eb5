package relay

import (
	"net/http"
	"strings"
	"time"
)

// minStall is the silence in a body after which a client that leaves has probably timed out.
const minStall = 2 * time.Second

// End is how a response has ended.
type End uint8

// The ends of a response.
const (
	Whole End = iota
	// Broken means that the body has failed while the client waited for it, or has stalled until the client gave up.
	Broken
	// ClientLeft means that the client has stopped reading a body that was flowing, or that the request was cancelled.
	ClientLeft
)

// endAfterClientLeft takes how long the body had been silent by then.
func endAfterClientLeft(res *http.Response, silence time.Duration) End {
	// A stream of events ends in no other way.
	if strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
		return Whole
	}
	if silence >= minStall {
		return Broken
	}
	return ClientLeft
}

func (x *exchange) reportEnd(end End, err error) {
	if x.ResponseEnded != nil {
		x.ResponseEnded(x.r, end, err)
	}
}
