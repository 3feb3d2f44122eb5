// Package kvmlab runs two libvirt hosts on one Linux machine, each with its own libvirtd, sshd,
// network and storage pool. It needs root and Debian packages.
//
// The tests run in new PID, network and mount namespaces, with each host nested inside.
// Concurrent runs cannot interfere, and the kernel cleans up however a run ends.
package kvmlab
