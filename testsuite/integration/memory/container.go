//go:build linux

package main

import (
	"debug/elf"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

// imageUID is the unprivileged user of the worker image.
const imageUID = 65532

// container imitates a container without an engine: a cgroup, and a root directory that holds
// only the worker and its configuration.
type container struct {
	root, cgroup, log string
	binarySize        int64            // bytes
	worker            *program.Process // nil before run
}

// newContainer creates the root directory and the cgroup.
func newContainer(dir, worker string) (*container, error) {
	if os.Getuid() != 0 {
		return nil, errors.New("mounts and cgroups require root")
	}
	if err := checkStatic(worker); err != nil {
		return nil, err
	}
	c := &container{root: filepath.Join(dir, "root"), log: filepath.Join(dir, "worker.log")}
	for _, subdir := range []string{"etc", "tmp", "proc", "sys/fs/cgroup"} {
		err := os.MkdirAll(filepath.Join(c.root, subdir), 0o755) //nolint:gosec // world-readable, as in an image
		if err != nil {
			return nil, err
		}
	}
	binary, err := os.ReadFile(worker) //nolint:gosec // trusted path
	if err != nil {
		return nil, err
	}
	c.binarySize = int64(len(binary))
	err = errors.Join(c.writeFile("worker", binary, 0o755), evictFromPageCache(filepath.Join(c.root, "worker")))
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(dir, 0o755); err != nil { //nolint:gosec // imageUID needs access
		return nil, err
	}
	return c, c.createCgroup()
}

// checkStatic rejects a dynamically linked program, because the image has no loader.
func checkStatic(path string) error {
	f, err := elf.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			return fmt.Errorf("%s is not static: build it with CGO_ENABLED=0", path)
		}
	}
	return nil
}

// evictFromPageCache drops a file's cached pages. They are then charged to the worker's cgroup
// when it reads them, as with a real image.
func evictFromPageCache(path string) error {
	f, err := os.Open(path) //nolint:gosec // trusted path
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}

func (c *container) writeFile(name string, text []byte, mode fs.FileMode) error {
	return os.WriteFile(filepath.Join(c.root, name), text, mode) //nolint:gosec // constant names
}

// createCgroup creates a v1 or v2 cgroup with the memory limit.
func (c *container) createCgroup() error {
	name := "egressfleet-memory-" + strconv.Itoa(os.Getpid())
	v1, v2 := "/sys/fs/cgroup/memory", "/sys/fs/cgroup"
	file, parent := "memory.limit_in_bytes", v1
	if _, err := os.Stat(filepath.Join(v1, file)); err != nil {
		file, parent = "memory.max", v2
		// If enabling the controller was necessary and failed, setting the limit fails below.
		_ = os.WriteFile(filepath.Join(v2, "cgroup.subtree_control"), []byte("+memory"), 0o600)
	}
	c.cgroup = filepath.Join(parent, name)
	if err := os.Mkdir(c.cgroup, 0o755); err != nil { //nolint:gosec // the usual cgroup mode
		return fmt.Errorf("creating the cgroup: %w", err)
	}
	if err := os.WriteFile(filepath.Join(c.cgroup, file), []byte(strconv.Itoa(limit)), 0o600); err != nil {
		return errors.Join(fmt.Errorf("setting the cgroup memory limit: %w", err), os.Remove(c.cgroup))
	}
	for _, swap := range []string{"memory.memsw.limit_in_bytes", "memory.swap.max"} {
		value := map[bool]string{true: strconv.Itoa(limit), false: "0"}[strings.Contains(swap, "memsw")]
		_ = os.WriteFile(filepath.Join(c.cgroup, swap), []byte(value), 0o600) // a machine without swap has neither
	}
	return nil
}

// run starts the worker in the container.
func (c *container) run(args ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, append([]string{initCommand, c.root, c.cgroup}, args...)...) //nolint:gosec // see stop
	cmd.Env = []string{}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if c.worker, err = program.StartWithLogFile("worker", cmd, c.log); err != nil {
		return fmt.Errorf("creating the mount namespace: %w", err)
	}
	return nil
}

func (c *container) stop() { _ = c.worker.Terminate(syscall.SIGTERM, program.StopTimeout) }

// remove deletes the cgroup. The mounts disappear with their namespace.
func (c *container) remove() error { return os.Remove(c.cgroup) }

// readProc reads a file in the worker's /proc directory.
func (c *container) readProc(name string) (string, error) {
	path := filepath.Join("/proc", strconv.Itoa(c.worker.PID()), name)
	text, err := os.ReadFile(path) //nolint:gosec // constant names
	return string(text), err
}

func (c *container) usage() (usage.Usage, error) { return usage.Of(c.worker.PID()) }
