package http1

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"time"
)

// This file ends a connection so that its client reports an error.
//
// HTTP/1 has no message for "this response is cut off". A client should notice that a body is shorter than its length,
// but urllib3 before version 2 and Ruby's Net::HTTP do not, and some bodies have no length. They all report a read that
// fails.

// maxBreakTime is how long a slow client has to make room for brokenRecords.
const maxBreakTime = time.Minute

// brokenRecords is an error at any point of a TLS stream. It repeats a fatal alert without encryption, and is longer
// than any record, so it also completes one of which the client has only a part (RFC 8446, section 5.2).
var brokenRecords = func() []byte {
	const maxRecordSize = 5 + 1<<14 + 2048 // in TLS 1.2
	internalError := []byte{21, 3, 3, 0, 2, 2, 80}
	return bytes.Repeat(internalError, maxRecordSize/len(internalError)+1)
}()

// wrapper is a connection layered on another, such as a *tls.Conn.
type wrapper interface{ NetConn() net.Conn }

type lingerer interface{ SetLinger(seconds int) error }

// Abort closes c in the middle of a response. It can block, as BreakTLS does.
func Abort(c net.Conn) {
	if hasTLS(c) {
		BreakTLS(c)
	} else {
		Reset(c)
	}
}

// Reset closes c with a TCP reset, which discards the data that has not left yet.
func Reset(c io.Closer) {
	switch c := c.(type) {
	case lingerer:
		_ = c.SetLinger(0)
	case wrapper:
		Reset(c.NetConn()) // first, or TLS would announce a clean end
	}
	_ = c.Close()
}

// SetResetOnClose decides whether a close of c is a reset. That holds also if the process is killed.
func SetResetOnClose(c net.Conn, resets bool) {
	socket, ok := SocketOf(c).(lingerer)
	if !ok {
		return
	}
	if resets {
		_ = socket.SetLinger(0)
	} else {
		_ = socket.SetLinger(-1)
	}
}

// BreakTLS closes c, whose socket carries TLS, after data that the client cannot decrypt. The client first gets all
// that has been written. BreakTLS blocks for up to maxBreakTime if the client does not read, or until c is closed.
//
// A reset is not enough, because Python 3.11 takes it for the end of a TLS stream. And crypto/tls sends no alert on
// request other than that for a clean end.
func BreakTLS(c net.Conn) {
	socket := SocketOf(c)
	// A timer bounds the write. A write deadline would not, because another goroutine that is closing the connection can
	// replace it. The loop below clears such deadlines.
	giveUp := time.AfterFunc(maxBreakTime, func() { Reset(socket) })
	defer giveUp.Stop()

	// A client may finish its upload before it reads, and a close with unread input would be a reset.
	_ = socket.SetReadDeadline(time.Time{})
	go func() { _, _ = io.Copy(io.Discard, socket) }()

	err := os.ErrDeadlineExceeded
	for errors.Is(err, os.ErrDeadlineExceeded) {
		_ = socket.SetWriteDeadline(time.Time{})
		_, err = socket.Write(brokenRecords)
	}
	_ = socket.Close() // first, or TLS would announce a clean end
	_ = c.Close()
}

// SocketOf returns the connection beneath all wrappers.
func SocketOf(c net.Conn) net.Conn {
	for {
		outer, isWrapper := c.(wrapper)
		if !isWrapper {
			return c
		}
		c = outer.NetConn()
	}
}

func hasTLS(c net.Conn) bool {
	switch c := c.(type) {
	case *tls.Conn:
		return true
	case wrapper:
		return hasTLS(c.NetConn())
	default:
		return false
	}
}
