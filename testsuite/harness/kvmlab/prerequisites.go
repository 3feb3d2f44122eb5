package kvmlab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
)

// requiredPrograms maps programs to their Debian packages.
func requiredPrograms() map[string]string {
	return map[string]string{
		"libvirtd": "libvirt-daemon-system", "virtlogd": "libvirt-daemon-system", "virsh": "libvirt-clients",
		"qemu-system-x86_64": "qemu-system-x86", "qemu-img": "qemu-utils", "dnsmasq": "dnsmasq-base",
		"iptables": "iptables", "dmidecode": "dmidecode", "sshd": "openssh-server", "ssh": "openssh-client",
		"ssh-keygen": "openssh-client", "nc": "netcat-openbsd", "ip": "iproute2", "pkill": "procps",
		"nsenter": "util-linux", "unshare": "util-linux",
		"debootstrap": "debootstrap", "mkfs.ext4": "e2fsprogs", "sfdisk": "fdisk",
		"syslinux": "syslinux", "mformat": "mtools",
	}
}

// requiredFiles maps other files to their Debian packages.
func requiredFiles() map[string]string {
	const drivers = "/usr/lib/x86_64-linux-gnu/libvirt/connection-driver/"
	return map[string]string{
		"/boot/ipxe.lkrn": "ipxe", "/usr/lib/syslinux/mbr/mbr.bin": "syslinux-common",
		drivers + "libvirt_driver_qemu.so": "libvirt-daemon-driver-qemu",
	}
}

// CheckPrerequisites returns an error that lists anything the lab needs and this machine lacks.
func CheckPrerequisites() error {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		return fmt.Errorf("the KVM lab requires linux/amd64, not %s/%s", runtime.GOOS, runtime.GOARCH)
	}
	var errs []error
	if os.Getuid() != 0 {
		errs = append(errs, errors.New("namespaces, mounts and libvirtd need root"))
	}
	var packages []string
	for program, name := range requiredPrograms() {
		if _, err := lookPath(program); err != nil {
			packages = append(packages, name)
		}
	}
	for file, name := range requiredFiles() {
		if _, err := os.Stat(file); err != nil {
			packages = append(packages, name)
		}
	}
	slices.Sort(packages)
	if packages = slices.Compact(packages); len(packages) > 0 {
		errs = append(errs, errors.New("packages are missing; on Debian:\n  apt-get install -y --no-install-recommends "+
			strings.Join(packages, " ")))
	}
	return errors.Join(errs...)
}

// lookPath searches PATH and the sbin directories.
func lookPath(program string) (string, error) {
	for _, dir := range []string{"", "/usr/sbin/", "/sbin/"} {
		if found, err := exec.LookPath(dir + program); err == nil {
			return found, nil
		}
	}
	return "", exec.ErrNotFound
}
