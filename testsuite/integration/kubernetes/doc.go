// Package kubernetes tests the kubernetes provider against real control planes, with Pods
// simulated by kwok or running squid. Run it with `make test-integration-kubernetes`, as root on
// Linux.
package kubernetes
