//go:build !linux && !darwin

package upstream

func limitRetransmission(int) {}

func readPeerState(int) peerState { return peerState{} }
