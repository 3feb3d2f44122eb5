package kvmlab

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
)

// hostEnv passes the Host to stageHost as JSON.
const hostEnv = "KVMLAB_HOST"

// runHost is a host's PID 1. It mounts the host's files, starts the daemons and reaps orphans
// until it is killed.
func runHost() (int, error) {
	var h Host
	if err := json.Unmarshal([]byte(os.Getenv(hostEnv)), &h); err != nil {
		return 0, fmt.Errorf("%s: %w", hostEnv, err)
	}
	if err := errors.Join(privateMounts(), h.overlay(), syscall.Sethostname([]byte(h.Name))); err != nil {
		return 0, err
	}
	if err := run("ip", "link", "set", "lo", "up"); err != nil {
		return 0, err
	}
	for _, daemon := range [][]string{
		{"virtlogd"}, {"libvirtd"}, {"/usr/sbin/sshd", "-D", "-e", "-f", h.file("sshd_config")}, // needs an absolute path
	} {
		if err := h.startDaemon(daemon); err != nil {
			return 0, err
		}
	}
	return reap(0)
}

// overlay bind-mounts the host's files over the machine's.
func (h Host) overlay() error {
	for from, to := range map[string]string{
		"run": "/run", "lib": "/var/lib/libvirt", "log": "/var/log/libvirt", "cache": "/var/cache/libvirt",
		"etc":    "/etc/libvirt",
		"passwd": "/etc/passwd", "group": "/etc/group", "shadow": "/etc/shadow",
		"hosts": "/etc/hosts", "resolv.conf": "/etc/resolv.conf",
	} {
		if err := mount(h.file(from), to, "", syscall.MS_BIND); err != nil {
			return err
		}
	}
	return errors.Join(mount("tmpfs", PoolPath, "tmpfs", 0), resizePool(poolSize), h.hideKVM())
}

// hideKVM hides /dev/kvm so that guests are emulated on every machine. Also, if libvirtd can
// open the device but QEMU's user cannot, libvirtd probes QEMU's capabilities before every call,
// which takes seconds.
func (h Host) hideKVM() error {
	const device = "/dev/kvm"
	if _, err := os.Stat(device); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return mount(h.file("no-kvm"), device, "", syscall.MS_BIND)
}

// resizePool sets the size of the pool's tmpfs.
func resizePool(bytes uint64) error {
	return run("mount", "-o", "remount,size="+strconv.FormatUint(bytes, 10), PoolPath)
}

func (h Host) file(name string) string { return filepath.Join(h.Dir, name) }

// startDaemon starts a program that logs to a file in h.Dir.
func (h Host) startDaemon(command []string) error {
	log, err := os.Create(h.file(filepath.Base(command[0]) + ".log"))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()              // the child has its own descriptor
	cmd := exec.Command(command[0], command[1:]...) //nolint:gosec // fixed values
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = []string{"PATH=" + systemPath, "LC_ALL=C.UTF-8"}
	return cmd.Start()
}
