package relay

import "golang.org/x/sys/unix"

// limitRetransmission makes the kernel end a connection whose data stays unacknowledged. That data may have been
// written well into the silence.
func limitRetransmission(fd int) {
	const limit = maxSilence - keepAliveIdle
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_RXT_CONNDROPTIME, int(limit.Seconds()))
}

// readPeerState knows nothing, because macOS does not tell when the latest acknowledgement came.
func readPeerState(int) peerState { return peerState{} }
