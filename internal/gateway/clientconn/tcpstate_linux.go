package clientconn

import (
	"time"

	"golang.org/x/sys/unix"
)

func peerClosed(socket int) bool {
	info, err := unix.GetsockoptTCPInfo(socket, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return false
	}
	// The BPF constants are the kernel's TCP states.
	switch info.State {
	case unix.BPF_TCP_CLOSE_WAIT, unix.BPF_TCP_LAST_ACK, unix.BPF_TCP_CLOSING, unix.BPF_TCP_CLOSE:
		return true
	default:
		return false
	}
}

func sentNothingFor(socket int, d time.Duration) bool {
	info, err := unix.GetsockoptTCPInfo(socket, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return false
	}
	// Unsent bytes mean a slow reader, not a silent site.
	return info.Notsent_bytes == 0 && time.Duration(info.Last_data_sent)*time.Millisecond >= d
}
