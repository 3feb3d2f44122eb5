// Package kvm tests the kvm provider against the two real libvirt hosts of package kvmlab. Run
// it with `make test-integration-kvm`, as root on Linux.
//
// The suite needs x86-64, but not /dev/kvm. It boots Debian 12 with the Pool that "init" writes, captures its
// traffic, runs "doctor --create" and "run", and partitions the hosts. It also boots the cloud-init of a gcp
// folder, to test its power-off timer.
//
// The hosts have a real sshd, and the libvirt 9.0 and QEMU 7.2 of Debian 12.
package kvm
