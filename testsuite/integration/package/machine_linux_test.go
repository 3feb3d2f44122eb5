//go:build tools

package packaging

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// machine is a booted Debian in its own namespaces. Its only network is its own loopback.
type machine struct {
	t       *testing.T
	systemd string // the PID of the machine's first process, as the host sees it
}

// boot starts a machine that has the host's directory packages at /packages.
func boot(t *testing.T, packages string) *machine {
	t.Helper()
	root := newRoot(t)
	cgroup := newCgroup(t)
	// When unshare dies, the kernel kills everything in its PID namespace.
	cmd := exec.Command("unshare", "--mount", "--pid", "--net", "--fork", "--kill-child", "--mount-proc",
		"sh", "boot.sh", root, cgroup, packages)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	process := fleettest.Start(t, cmd)

	m := &machine{t: t}
	process.WaitUntil(func() bool {
		pids, _ := os.ReadFile(filepath.Join(cgroup, "payload/init.scope/cgroup.procs")) // missing at first
		m.systemd, _, _ = strings.Cut(string(pids), "\n")
		return m.systemd != "" && m.succeeds("systemctl is-active multi-user.target")
	})
	t.Cleanup(func() {
		if t.Failed() {
			journal, _ := m.try("journalctl --no-pager --unit egressfleet; tail -n 30 " + fleetFolder + "/state/log/*.log")
			t.Log(journal)
		}
	})
	return m
}

// newCgroup creates a version 2 cgroup below that of the test, and removes it when the test ends.
func newCgroup(t *testing.T) string {
	t.Helper()
	mount := onHost(t, "findmnt", "--types", "cgroup2", "--first-only", "--noheadings", "--output", "TARGET")
	own := onHost(t, "sed", "-n", "s/^0:://p", "/proc/self/cgroup")
	cgroup, err := os.MkdirTemp(filepath.Join(mount, own), "egressfleet-package-") //nolint:usetesting // a cgroup
	require.NoError(t, err)
	t.Cleanup(func() {
		fleettest.Eventually(t, func() bool { return removeCgroup(cgroup) == nil }, "the machine's processes exit")
	})
	return cgroup
}

// removeCgroup removes a cgroup from the leaves up. That fails while it has processes.
func removeCgroup(cgroup string) error {
	var dirs []string
	err := filepath.WalkDir(cgroup, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, dir := range slices.Backward(dirs) {
		if err := os.Remove(dir); err != nil {
			return err
		}
	}
	return nil
}

// try runs a script as the machine's root user and returns its output.
func (m *machine) try(script string) (string, error) {
	// The test's context has already ended when a cleanup runs.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(m.t.Context()), 3*fleettest.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--all", "--target", m.systemd, "bash", "-eo", "pipefail", "-c", script)
	cmd.Env = []string{
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root", "LC_ALL=C.UTF-8",
		"DEBIAN_FRONTEND=noninteractive",
	}
	cmd.WaitDelay = fleettest.Timeout
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (m *machine) run(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	require.NoError(m.t, err, "%s\n%s", script, out)
	m.t.Logf("$ %s\n%s", script, out)
	return out
}

func (m *machine) succeeds(script string) bool {
	_, err := m.try(script)
	return err == nil
}

// inNetwork calls do in the machine's network namespace. The sockets that do opens stay in that namespace.
//
// The thread returns to its own namespace instead of ending. It may be the one that started the machine, whose
// Pdeathsig would then fire.
func (m *machine) inNetwork(do func() error) error {
	runtime.LockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer own.Close()
	target, err := os.Open("/proc/" + m.systemd + "/ns/net")
	if err != nil {
		return err
	}
	defer target.Close()

	if err := unix.Setns(int(target.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("entering the machine's network: %w", err)
	}
	doErr := do()
	if err := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("leaving the machine's network: %w", err) // the thread stays locked, so nothing else gets it
	}
	runtime.UnlockOSThread()
	return doErr
}

// dial connects to an IP address and port on the machine.
func (m *machine) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = m.inNetwork(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// listen listens on a free port of the machine.
func (m *machine) listen(network, address string) (listener net.Listener, err error) {
	err = m.inNetwork(func() (err error) {
		listener, err = new(net.ListenConfig).Listen(m.t.Context(), network, address)
		return err
	})
	return listener, err
}
