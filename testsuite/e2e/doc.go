// Package e2e tests the built worker and CLI against a real Temporal server, with proxies
// that carry traffic.
package e2e
