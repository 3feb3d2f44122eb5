package relay

import (
	"time"

	"golang.org/x/sys/unix"
)

// limitRetransmission keeps the probes of a full window from backing off to two minutes. It needs Linux 6.15.
func limitRetransmission(fd int) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_RTO_MAX_MS, int(keepAliveIdle.Milliseconds()))
}

func readPeerState(fd int) peerState {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return peerState{}
	}
	switch info.State { // package unix has the states only under these names
	case unix.BPF_TCP_ESTABLISHED, unix.BPF_TCP_FIN_WAIT1, unix.BPF_TCP_FIN_WAIT2:
		return peerState{
			silence:   time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond,
			isOverdue: info.Probes > 1 || info.Retransmits > 1,
		}
	default: // the peer has sent all that it had, or the kernel has an error for the next read
		return peerState{}
	}
}
