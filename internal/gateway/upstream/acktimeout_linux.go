package upstream

import (
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/internal/relay"
)

// setAckTimeout makes conn fail if its peer does not acknowledge data within timeout. 0 restores the default.
func setAckTimeout(conn net.Conn, timeout time.Duration) {
	for {
		wrapper, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		conn = wrapper.NetConn()
	}
	if raw := relay.RawConn(conn); raw != nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
		})
	}
}
