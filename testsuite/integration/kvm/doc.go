// Package kvm tests the kvm provider against the two real libvirt hosts of package kvmlab. Run
// it with `make test-integration-kvm`, as root on Linux.
package kvm
