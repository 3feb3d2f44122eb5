//go:build !linux && !darwin

package relay

func limitRetransmission(int) {}

func readPeerState(int) peerState { return peerState{} }
