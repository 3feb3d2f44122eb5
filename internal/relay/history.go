package relay

import (
	"encoding/binary"
	"math/bits"
	"time"
)

// TLS record types and the sizes of a record (RFC 8446, section 5.1).
const (
	recordChangeCipherSpec = 20
	recordHandshake        = 22
	recordApplicationData  = 23
	recordHeaderSize       = 5
	maxRecordSize          = recordHeaderSize + 1<<14 + 256
)

const (
	// handshakeReplies is how many of a site's replies may belong to the TLS handshake.
	handshakeReplies = 2
	// maxHelloRetrySize exceeds a HelloRetryRequest, and is less than any other first reply in TLS.
	maxHelloRetrySize = 128
	maxTicketSize     = 4 << 10
	// maxControlSize covers "100 Continue", or two HTTP/2 control frames, in a TLS record.
	maxControlSize = 56
	// maxGreetingSize covers the session tickets and settings with which an HTTP/2 site greets a client.
	maxGreetingSize = 1 << 10
	continueSize    = int64(len("HTTP/1.1 100 Continue\r\n\r\n"))
)

// history is what the order, size and timing of a tunnel's traffic have shown. It sees the tunnel as
// a series of exchanges: the client sends, and the site's reply is everything up to the client's next
// data. Of the content it reads only the TLS record header that starts a reply, so keeping it costs
// the same for a write of any size, and works while bytes are spliced.
//
// Times count from the start of the tunnel.
type history struct {
	last          time.Duration // when data last moved
	exchangeStart time.Duration
	requesting    bool  // the client sent last
	final         bool  // the current exchange is the last that the tunnel may carry
	http2         bool  // the client has offered HTTP/2, whose control frames are then not recorded
	laterRequest  bool  // the client has started a second request
	overhead      uint8 // what encryption adds to the content of a TLS record

	replies    int           // including the current one
	recordType byte          // of the current reply's first TLS record; 0 if it is not TLS
	size       int64         // of the current reply
	wait       time.Duration // from the end of the request to the start of the current reply
	pause      time.Duration // the longest silence within the current reply

	ticketSize   int64         // of the record that may be a session ticket
	sizeClasses  uint64        // the sizeClass of each earlier response
	earlierPause time.Duration // the longest silence within earlier responses; it fades with each one
	slowest      time.Duration // the longest exchange
}

// clientSent records data from the client.
func (h *history) clientSent(now time.Duration) {
	if !h.requesting {
		if h.replies > handshakeReplies && h.answered() {
			h.sizeClasses |= sizeClass(h.size)
		}
		if h.replies == 1 && h.recordType == recordHandshake && h.size < maxHelloRetrySize {
			h.replies = 0 // the handshake starts again
		}
		h.earlierPause = max(h.earlierPause-h.earlierPause/8, h.pause)
		h.requesting = true
		h.exchangeStart = now
	}
	h.last = now
}

// siteSent records n bytes from the site. head is their start, or nil if they were spliced.
func (h *history) siteSent(now time.Duration, head []byte, n int) {
	switch gap := now - h.last; {
	case h.requesting || h.replies == 0:
		h.startReply(head)
		h.wait = gap
	case h.answered():
		h.pause = max(h.pause, gap)
	default:
		h.wait = max(h.wait, gap)
	}
	h.size += int64(n)
	h.slowest = max(h.slowest, now-h.exchangeStart)
	h.last = now
}

func (h *history) startReply(head []byte) {
	h.replies++
	h.requesting = false
	h.recordType = 0
	h.size = 0
	h.pause = 0
	const majorVersion = 3 // of every version of TLS
	if len(head) < recordHeaderSize || head[1] != majorVersion {
		return
	}
	h.recordType = head[0]
	size := recordHeaderSize + int64(binary.BigEndian.Uint16(head[3:]))
	if h.replies == handshakeReplies && h.recordType == recordApplicationData && size <= maxTicketSize {
		h.ticketSize = size
	}
}

// answered reports whether the site sent last, and what it sent may be a whole response. It is false
// whenever a request is known or likely to be in flight. An unused tunnel counts as answered.
func (h *history) answered() bool {
	// A TLS 1.3 server sends its session tickets when the handshake ends, so they usually cross the
	// first request, and look like its response however long the real one takes. They are one record,
	// or two of the same size, and the request can also fall between those two.
	tickets := h.ticketSize > 0 && h.replies <= handshakeReplies+1 &&
		(h.size == h.ticketSize || h.size == 2*h.ticketSize)
	greeting := h.http2 && !h.laterRequest && h.size <= maxGreetingSize
	return !h.requesting && !h.isHandshake() && !tickets && !greeting && !h.isControl()
}

func (h *history) isHandshake() bool {
	return h.recordType == recordHandshake || h.recordType == recordChangeCipherSpec
}

// isControl reports whether the current reply may be a "100 Continue" or an HTTP/2 WINDOW_UPDATE, which
// the client needed before it sends more.
func (h *history) isControl() bool {
	if h.http2 { // whose responses can be as small as any control frame
		return h.size == recordHeaderSize+continueSize+int64(h.overhead)
	}
	isSmallRecord := h.recordType == recordApplicationData && h.size <= maxControlSize
	return h.size == continueSize || isSmallRecord
}

// familiar reports whether an earlier response on this tunnel ended at about the current reply's
// size. A first response, a download among pages, and headers without their body are not familiar.
func (h *history) familiar() bool { return h.sizeClasses&sizeClass(h.size) != 0 }

// sizeClass returns one bit for each power of two.
func sizeClass(size int64) uint64 { return 1 << bits.Len64(uint64(size)) } //nolint:gosec // not negative
