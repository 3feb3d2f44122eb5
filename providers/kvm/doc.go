// Package kvm runs instances as libvirt domains on KVM hosts reached over SSH. See
// docs/providers/kvm.md for set-up.
//
// An instance consists of these resources on one host, in creation order:
//
//	<name>,<uid>,<installation>,<owner>.m  empty volume whose name holds the marks
//	<name>.qcow2                           disk, an overlay on the base image
//	<name>-seed.iso                        NoCloud seed with the user-data
//	<name>                                 domain, with the marks in its metadata
//
// Volumes have no metadata, so the ownership marks go in a volume name, which is also written
// atomically. Delete removes the domain first, because libvirt does not protect the disk of a
// running domain, and the marks last.
package kvm
