//go:build linux

package kubelab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
)

// isolatedEnv marks the process started by Isolated. It holds the parent's temporary directory.
const isolatedEnv = "EGRESSFLEET_KUBELAB_ISOLATED"

// unshare returns a command that runs script as PID 1 of new network, PID and mount namespaces.
// When it exits, the kernel kills everything else in them.
func unshare(script string, args ...string) *exec.Cmd {
	argv := append([]string{
		"--mount", "--pid", "--net", "--fork", "--kill-child", "--mount-proc", "--propagation", "private",
		"sh", "-ec", script, "sh",
	}, args...)
	return exec.Command("unshare", argv...) //nolint:gosec // the caller stops it
}

// Isolated re-executes this binary in new network, PID and mount namespaces, calls do there and
// returns its exit code. Suites that start real nodes call it from TestMain, as root.
//
// The namespaces have no outside network, so finish downloads first. If the run is killed, the
// next one removes its temporary files.
func Isolated(do func() int) int {
	if os.Getenv(isolatedEnv) != "" {
		return do()
	}
	code, err := reexec()
	if err != nil {
		fmt.Fprintln(os.Stderr, "kubelab:", err)
		return 1
	}
	return code
}

func reexec() (code int, err error) {
	if os.Getuid() != 0 {
		return 0, errors.New("namespaces need root")
	}
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	scratch, done, err := newScratch(filepath.Join(os.TempDir(), "egressfleet-kubelab"))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, done()) }()
	// The shell remains PID 1 to reap orphans.
	cmd := unshare(`ip link set lo up
ip link add `+bridge+` type bridge
ip addr add `+HostAddress+`/16 dev `+bridge+`
ip link set `+bridge+` up
code=0; "$@" || code=$?; exit $code`, append([]string{self}, os.Args[1:]...)...)
	cmd.Env = append(os.Environ(), isolatedEnv+"="+os.TempDir(), "TMPDIR="+scratch)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	// Pdeathsig fires when the starting thread exits, so keep that thread alive.
	runtime.LockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err = cmd.Run()
	if exitErr, ok := errors.AsType[*exec.ExitError](err); ok {
		return exitErr.ExitCode(), nil
	}
	return 0, err
}

// Listen listens on a free port that Pods can reach.
func Listen(ctx context.Context) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(HostAddress, "0"))
}
