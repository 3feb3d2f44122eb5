package kvmlab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
)

// stageEnv selects the role of a re-executed test binary.
const stageEnv = "KVMLAB_STAGE"

const (
	stageInit   = "init"   // PID 1 of the run
	stageInside = "inside" // runs the tests
	stageHost   = "host"   // PID 1 of a host
)

const exitFailure = 1

// Main starts the lab, runs the tests in it and returns their exit status. Call it from
// TestMain; tests get the lab from Current.
func Main(m *testing.M) int {
	code, err := enter(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "kvmlab:", err)
		return exitFailure
	}
	return code
}

func enter(m *testing.M) (int, error) {
	switch stage := os.Getenv(stageEnv); stage {
	case "":
		return isolate()
	case stageInit:
		return runInit()
	case stageInside:
		return runInside(m)
	case stageHost:
		return runHost()
	default:
		return 0, fmt.Errorf("%s=%q: unknown stage", stageEnv, stage)
	}
}

// isolate re-executes this program in new namespaces.
func isolate() (int, error) {
	if os.Getuid() != 0 {
		return 0, errors.New("namespaces, mounts and libvirtd need root")
	}
	runtime.LockOSThread() // Pdeathsig fires when the starting thread exits
	cmd := reexec(stageInit, syscall.CLONE_NEWNET|syscall.CLONE_NEWNS|syscall.CLONE_NEWPID)
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	err := cmd.Run()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return exit.ExitCode(), nil
	}
	if err != nil {
		return 0, fmt.Errorf("creating namespaces: %w", err)
	}
	return 0, nil
}

// reexec returns a command that runs this program at the given stage.
func reexec(stage string, namespaces uintptr) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...) //nolint:gosec // re-executes this binary
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), stageEnv+"="+stage)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: namespaces}
	return cmd
}

// runInit sets up the mounts and reaps orphans. Without a reaper, libvirt would wait forever for
// a zombie QEMU to disappear.
func runInit() (int, error) {
	if err := privateMounts(); err != nil {
		return 0, err
	}
	if err := mount("tmpfs", filepath.Dir(baseDir), "tmpfs", 0); err != nil { // freed with the namespace
		return 0, err
	}
	cmd := reexec(stageInside, 0)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	return reap(cmd.Process.Pid)
}

// reap reaps processes until child exits, and returns its exit status.
func reap(child int) (int, error) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return 0, fmt.Errorf("waiting for processes: %w", err)
		case pid == child && status.Signaled():
			return 0, fmt.Errorf("tests terminated by signal: %s", status.Signal())
		case pid == child:
			return status.ExitStatus(), nil
		}
	}
}

// privateMounts stops mounts from propagating to the machine, and mounts /proc and /sys for the
// new namespaces.
func privateMounts() error {
	if err := mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE); err != nil {
		return err
	}
	if err := mount("proc", "/proc", "proc", 0); err != nil {
		return err
	}
	return mount("sysfs", "/sys", "sysfs", 0)
}

func mount(source, target, kind string, flags uintptr) error {
	if err := syscall.Mount(source, target, kind, flags, ""); err != nil {
		return fmt.Errorf("mounting %s%s on %s: %w", kind, source, target, err)
	}
	return nil
}
