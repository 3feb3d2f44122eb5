// Package fidelity checks on raw sockets what a client and a site see through a plain HTTP proxy.
// `make test` runs the scenarios against relay.Forwarder. `make test-tools` also runs them against
// Debian's tinyproxy, which is the reference, the local provider and the gateway.
package fidelity
