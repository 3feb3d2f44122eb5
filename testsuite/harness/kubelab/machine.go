//go:build linux

package kubelab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	_ "embed"

	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// machine is a set of network, mount and PID namespaces on the bridge, with a cgroup for its
// containers. A Node or a Docker engine runs in it.
type machine struct {
	number     int    // determines its addresses
	dir        string // data and logs
	holder     *program.Process
	pid        int // PID 1 of its namespaces, as seen from outside
	cgroup     cgroup
	components []*program.Process
}

// holdScript is the machine's PID 1. It mounts over the directories and sysctls that the machine
// would otherwise change on the host.
//
//go:embed hold.sh
var holdScript string

// kubeletDir is short because Unix socket paths have a length limit.
const kubeletDir = "/run/kubelet"

// boot creates the machine. The caller must call stop, also after an error.
func (m *machine) boot(ctx context.Context) (err error) {
	if os.Getenv(isolatedEnv) == "" {
		return errors.New("nodes and engines must run inside Isolated")
	}
	if err := os.MkdirAll(m.dir, 0o700); err != nil {
		return err
	}
	if m.cgroup, err = newCgroup(); err != nil {
		return err
	}
	if err := m.createNamespaces(ctx); err != nil {
		return err
	}
	return m.connect(ctx)
}

func (m *machine) createNamespaces(ctx context.Context) (err error) {
	readyFile := m.file("ready")
	m.holder, err = run(m.dir, "holder", unshare(holdScript, m.dir, kubeletDir).Args...)
	if err != nil {
		return err
	}
	err = m.holder.WaitUntil(ctx, startTimeout, func(context.Context) error { _, err := os.Stat(readyFile); return err })
	if err != nil {
		return err
	}
	outer := strconv.Itoa(m.holder.PID())
	text, err := os.ReadFile(filepath.Join("/proc", outer, "task", outer, "children")) //nolint:gosec // kernel interface
	if err != nil {
		return err
	}
	m.pid, err = strconv.Atoi(strings.TrimSpace(string(text)))
	return err
}

// connect attaches the machine to the bridge.
func (m *machine) connect(ctx context.Context) error {
	inside := fmt.Sprintf("nsenter -t %d -n ", m.pid)
	return runCommands(ctx,
		fmt.Sprintf("ip link add %s type veth peer name eth0 netns %d", m.veth(), m.pid),
		"ip link set "+m.veth()+" master "+bridge+" up",
		inside+"ip link set lo up", inside+"ip addr add "+m.address()+"/16 dev eth0", inside+"ip link set eth0 up",
		inside+"ip route add default via "+HostAddress)
}

func (m *machine) veth() string            { return "node" + strconv.Itoa(m.number) }
func (m *machine) address() string         { return "10.99.0." + strconv.Itoa(m.number+1) }
func (m *machine) file(name string) string { return filepath.Join(m.dir, name) }

// startComponent starts a program in the machine's namespaces.
func (m *machine) startComponent(name string, argv ...string) (*program.Process, error) {
	p, err := run(m.dir, name, append(m.enter(), argv...)...)
	if err == nil {
		m.components = append(m.components, p)
	}
	return p, err
}

func (m *machine) enter() []string {
	return []string{"nsenter", "-t", strconv.Itoa(m.pid), "-n", "-m", "-p", "--"}
}

// Run runs a program in the machine's root directory and returns its standard output. An error
// includes all of its output.
func (m *machine) Run(ctx context.Context, argv ...string) (string, error) {
	argv = append(m.enter(), argv...)
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...) //nolint:gosec // chosen by the test
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("%s: %w\n%s%s", strings.Join(argv, " "), err, out, stderr.String())
	}
	return string(out), nil
}

// ProcessDir returns the /proc directory of a process that has the given ID on the machine.
func (m *machine) ProcessDir(pid string) string {
	return filepath.Join("/proc", strconv.Itoa(m.pid), "root", "proc", pid)
}

// stop kills every process on the machine.
func (m *machine) stop() {
	if m.pid > 0 {
		_ = syscall.Kill(m.pid, syscall.SIGKILL) // may have exited already
		for _, p := range m.components {
			<-p.Exited()
		}
	}
	stop(m.holder)
	m.cgroup.remove()
}

func (m *machine) logTail() string {
	var all []string
	for _, p := range m.components {
		all = append(all, p.LogTail())
	}
	return strings.Join(all, "\n")
}

// runCommands runs space-separated command lines until one fails.
func runCommands(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		if err := command(ctx, strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}
