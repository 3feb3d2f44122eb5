package relay

import (
	"io"
	"net"
)

// Metered is a connection that counts the bytes of a socket, and leaves them unchanged. The relay reads and splices
// the socket directly, as it does a bare one, and reports those bytes itself.
type Metered interface {
	Socket() net.Conn
	// Count adds bytes that have passed the socket without the connection's Read or Write.
	Count(bytes int)
}

// countDirect reports bytes that have passed RawConn(c).
func countDirect(c io.Closer, bytes int) {
	if metered, ok := c.(Metered); ok && bytes > 0 {
		metered.Count(bytes)
	}
}
