// Package chart tests the Helm chart against a real API server, the worker's configuration
// loader and the Role in deploy/kubernetes. Run it with `make test-chart`.
package chart
