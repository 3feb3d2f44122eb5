// Package relay carries a forward proxy's traffic: Tunnel copies bytes between two connections, and
// Forwarder passes on plain HTTP. Liveness notices a connection that has died. The gateway and the local
// provider share it.
package relay
