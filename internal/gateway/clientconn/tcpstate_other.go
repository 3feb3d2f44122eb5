//go:build !linux

package clientconn

import (
	"time"

	"golang.org/x/sys/unix"
)

// peerClosed relies on poll, which on macOS reports the peer's FIN as POLLHUP.
func peerClosed(socket int) bool {
	fds := []unix.PollFd{{Fd: int32(socket), Events: unix.POLLIN}}
	_, err := unix.Poll(fds, 0)
	return err == nil && fds[0].Revents&unix.POLLHUP != 0
}

// sentNothingFor needs Linux. Elsewhere, a half-closed tunnel counts until its timeout ends it.
func sentNothingFor(int, time.Duration) bool { return false }
