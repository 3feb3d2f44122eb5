// Package fidelity checks on raw sockets what a client and a site see through a plain HTTP proxy.
// `make test` runs the scenarios against relay.Forwarder. `make test-tools` also runs them against
// Debian's tinyproxy, which is the reference, the local provider and the gateway, and inside tunnels
// that the gateway intercepts, with HTTP/1.1 or HTTP/2 on either side.
package fidelity
