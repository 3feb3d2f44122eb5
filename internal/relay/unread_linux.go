package relay

import "golang.org/x/sys/unix"

// unreadBytes returns what a socket's receive buffer holds, or 0 if the kernel does not say.
func unreadBytes(fd int) int {
	n, _ := unix.IoctlGetUint32(fd, unix.SIOCINQ)
	return int(n)
}
