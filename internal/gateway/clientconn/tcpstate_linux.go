package clientconn

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// ClosedAndSilent reports whether the peer has closed its side of a TCP connection, and has been
// sent nothing for d. Asking the kernel on demand costs the relay nothing.
func (c *Conn) ClosedAndSilent(d time.Duration) (silent bool) {
	tcp, ok := c.socket().(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return
		}
		// The BPF constants are the kernel's TCP states. Unsent bytes mean a slow reader, not a silent site.
		closed := info.State == unix.BPF_TCP_CLOSE_WAIT || info.State == unix.BPF_TCP_CLOSE
		silent = closed && info.Notsent_bytes == 0 && time.Duration(info.Last_data_sent)*time.Millisecond >= d
	})
	return silent
}
