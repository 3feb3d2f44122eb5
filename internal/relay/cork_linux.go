package relay

import (
	"io"

	"golang.org/x/sys/unix"
)

// cork makes the kernel keep short writes to c for up to 200 ms, so that a FIN that follows leaves in
// the same segment (see tcp(7)). If that fails, the FIN merely comes a moment later.
func cork(c io.Closer) {
	if w, ok := c.(wrapper); ok {
		cork(w.NetConn())
	} else if raw := RawConn(c); raw != nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 1) })
	}
}
