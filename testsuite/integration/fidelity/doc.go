// Package fidelity checks on raw sockets what a client and a site see through a proxy.
//
// `make test-system` runs the scenarios against the local provider and the gateway, and inside tunnels that the gateway
// intercepts, with HTTP/1.1 or HTTP/2 on either side. `make test-tools` confirms them with Debian's tinyproxy.
// The differential tests send generated messages through a tunnel, and require the same without one.
package fidelity
