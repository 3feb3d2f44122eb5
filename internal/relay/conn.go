package relay

import (
	"errors"
	"io"
	"net"
	"net/http"
	"syscall"
)

// Hijack takes the listener's connection from the HTTP server, without deadlines. buffered holds
// what the client has already sent after the request head.
func Hijack(w http.ResponseWriter) (conn net.Conn, buffered []byte, err error) {
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, nil, err
	}
	if n := rw.Reader.Buffered(); n > 0 {
		buffered = make([]byte, n) // a copy, so that the server's buffer can be collected
		_, _ = rw.Read(buffered)
	}
	return conn, buffered, nil
}

// wrapper is a connection layered on another, such as a *tls.Conn.
type wrapper interface{ NetConn() net.Conn }

// CloseWrite half-closes c, or returns errors.ErrUnsupported.
func CloseWrite(c io.Closer) error {
	switch c := c.(type) {
	case interface{ CloseWrite() error }:
		return c.CloseWrite()
	case wrapper:
		return CloseWrite(c.NetConn())
	}
	return errors.ErrUnsupported
}

// IsLost reports whether c, or a connection beneath it, says that its peer has stopped answering.
func IsLost(c io.Closer) bool {
	switch c := c.(type) {
	case interface{ IsLost() bool }:
		return c.IsLost()
	case wrapper:
		return IsLost(c.NetConn())
	}
	return false
}

// RawConn returns nil unless c is a TCP connection, bare or Metered.
func RawConn(c io.Closer) syscall.RawConn {
	if metered, ok := c.(Metered); ok {
		c = metered.Socket()
	}
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, _ := tcp.SyscallConn()
	return raw
}

// Unread returns how many bytes have arrived on c and have not been read, or 0 if that is unknown.
func Unread(c io.Closer) (bytes int) {
	if raw := RawConn(c); raw != nil {
		_ = raw.Control(func(fd uintptr) { bytes = unreadBytes(int(fd)) })
	}
	return bytes
}
