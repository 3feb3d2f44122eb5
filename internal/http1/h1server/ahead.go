package h1server

import (
	"net/http"
	"strings"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// statusLineStart begins every response to an HTTP/1.1 request, whether it is interim or final.
const statusLineStart = "HTTP/1.1 "

// MaxAhead is how many bytes of a response can be sent before its status is known.
const MaxAhead = len(statusLineStart)

// AheadSender is the http.ResponseWriter of this package. It can send the start of a response ahead of the rest, one
// byte at a time, and each byte restarts a client's read timeout. Unlike an interim response, which many clients take
// for the final one, this is an ordinary response that arrives slowly.
type AheadSender interface {
	// CanSendAhead reports whether SendAhead does anything for this request.
	CanSendAhead() bool
	// SendAhead sends one more byte, unless the status or MaxAhead bytes have been written. It does not block, and may be
	// called from any goroutine until the handler returns.
	SendAhead()
}

// CanSendAhead is false if the handler may hijack the connection, and write a status line of its own. It is also false
// in HTTP/1.0, whose clients may tell a response from one in HTTP/0.9 by their first read.
func (w *response) CanSendAhead() bool {
	mayBeHijacked := w.req.Method == http.MethodConnect || len(w.req.Header["Upgrade"]) > 0
	return !mayBeHijacked && !http1.IsHTTP10(w.req) && !misreadsSlowStatusLine(w.req)
}

// misreadsSlowStatusLine recognises two clients. Both wait for minutes by default, so they need no bytes ahead.
//
// Perl's LWP takes a part of a status line for a page in HTTP/0.9, even if a reset follows. It offers deflate in TE,
// whatever its User-Agent. wget2 1.99 misses the end of a head whose first byte has arrived alone.
func misreadsSlowStatusLine(req *http.Request) bool {
	isLWP := strings.HasPrefix(req.UserAgent(), "libwww-perl/") || strings.HasPrefix(req.Header.Get("Te"), "deflate")
	return isLWP || http1.IsFromWget2(req)
}

func (w *response) SendAhead() {
	if locked := w.mu.TryLock(); !locked { // a head is being written, which can block
		return
	}
	defer w.mu.Unlock()
	if w.code == 0 && w.CanSendAhead() {
		w.conn.client.sendAhead()
	}
}

// ahead is the part of the next status line that has been sent. The lock of the response orders its use.
type ahead struct {
	// done is nil if nothing has been sent. Otherwise it is closed when the latest byte has been written.
	done chan struct{}
	sent int // may be read once done is closed
}

// sendAhead writes in the background, because a client that has not read its previous response can block even a byte.
func (c *clientIO) sendAhead() {
	previous := c.ahead.done
	done := make(chan struct{})
	c.ahead.done = done
	go func() {
		defer close(done)
		if previous == nil {
			// If the connection ended normally after "HT", wget would save that as a page in HTTP/0.9.
			http1.SetResetOnClose(c.socket, true)
		} else {
			<-previous
		}
		if c.ahead.sent == MaxAhead {
			return
		}
		n, err := c.socket.Write([]byte{statusLineStart[c.ahead.sent]})
		c.ahead.sent += n
		if err != nil {
			c.left()
		}
	}()
}

// writeRest writes p, which starts with a whole status line, without the bytes that have been sent ahead.
func (c *clientIO) writeRest(p []byte) (int, error) {
	<-c.ahead.done
	sent := c.ahead.sent
	c.ahead = ahead{}
	n, err := c.Write(p[sent:])
	if err == nil {
		http1.SetResetOnClose(c.socket, false)
	}
	return sent + n, err
}
