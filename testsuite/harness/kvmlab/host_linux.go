package kvmlab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

const (
	bootTimeout = time.Minute

	hostNamespaces = syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS |
		syscall.CLONE_NEWIPC
)

// Host is a simulated machine with libvirtd, sshd and a routed guest network.
type Host struct {
	Name    string // such as kvm1
	Address string // host:port of sshd
	Guests  string // guest network, such as 10.79.1.0/24
	Dir     string // state directory, as seen from outside
	PID     int    // init process, as seen from outside
	Number  int    // from 1
}

func newHost(number int) *Host {
	name := "kvm" + strconv.Itoa(number)
	return &Host{
		Name: name, Number: number, Dir: filepath.Join(baseDir, name),
		Address: net.JoinHostPort(linkIP(number, 2), "22"), Guests: guestIP(number, 0) + "/24", // the host's end
	}
}

// linkIP returns an address on a host's link. End 1 is the test process and end 2 the host.
func linkIP(number, end int) string { return fmt.Sprintf("10.78.%d.%d", number, end) }

// guestIP returns the nth address of a host's guest network.
func guestIP(number, n int) string { return fmt.Sprintf("10.79.%d.%d", number, n) }

// boot starts the host and waits until it is ready.
func (h *Host) boot() error {
	text, err := json.Marshal(h)
	if err != nil {
		return err
	}
	cmd := reexec(stageHost, hostNamespaces)
	cmd.Env = append(cmd.Env, hostEnv+"="+string(text))
	process, err := program.StartWithLogFile(h.Name, cmd, h.file("host.log"))
	if err != nil {
		return err
	}
	h.PID = process.PID()
	if err := errors.Join(h.connect(), process.WaitUntil(context.Background(), bootTimeout, h.checkReady)); err != nil {
		return fmt.Errorf("%w%s", err, h.logs())
	}
	return nil
}

// connect links the host to the test process with a veth pair.
func (h *Host) connect() error {
	pid := strconv.Itoa(h.PID)
	for _, args := range [][]string{
		{"ip", "link", "add", h.Name, "type", "veth", "peer", "name", "eth0", "netns", pid},
		{"ip", "address", "add", linkIP(h.Number, 1) + "/30", "dev", h.Name},
		{"nsenter", "-t", pid, "-n", "ip", "address", "add", linkIP(h.Number, 2) + "/30", "dev", "eth0"},
		{"nsenter", "-t", pid, "-n", "ip", "link", "set", "eth0", "up"},
	} {
		if err := run(args[0], args[1:]...); err != nil {
			return err
		}
	}
	if err := h.Reconnect(); err != nil {
		return err
	}
	return run("nsenter", "-t", pid, "-n", "ip", "route", "add", "default", "via", linkIP(h.Number, 1))
}

// Disconnect takes the host and its guests off the network. They keep running.
func (h *Host) Disconnect() error { return run("ip", "link", "set", h.Name, "down") }

// Reconnect undoes Disconnect.
func (h *Host) Reconnect() error {
	return errors.Join(run("ip", "link", "set", h.Name, "up"),
		run("ip", "route", "replace", h.Guests, "via", linkIP(h.Number, 2)))
}

// checkReady checks the pool, the network and sshd.
func (h *Host) checkReady(ctx context.Context) error {
	if err := errors.Join(h.checkActive(ctx, "pool-list", Pool), h.checkActive(ctx, "net-list", Network)); err != nil {
		return err
	}
	return program.Listening(h.Address)(ctx)
}

// checkActive returns an error unless the virsh command list shows name.
func (h *Host) checkActive(ctx context.Context, list, name string) error {
	out, err := h.Virsh(ctx, list, "--name")
	if err == nil && !slices.Contains(strings.Fields(out), name) {
		err = fmt.Errorf("%s shows no %q", list, name)
	}
	return err
}

func (h *Host) logs() string {
	var all strings.Builder
	files, _ := filepath.Glob(h.file("*.log"))
	for _, file := range files {
		text, _ := os.ReadFile(file) //nolint:gosec // generated path
		_, _ = fmt.Fprintf(&all, "\n%s:\n%s", filepath.Base(file), text)
	}
	return all.String()
}

// Path translates a path on the host to one that the test process can open.
func (h *Host) Path(name string) string {
	return filepath.Join("/proc", strconv.Itoa(h.PID), "root", name)
}

// Run runs a command on the host and returns its standard output.
func (h *Host) Run(ctx context.Context, stdin io.Reader, command ...string) (string, error) {
	args := append([]string{"-t", strconv.Itoa(h.PID), "-m", "-n", "-p", "-u", "-i", "--"}, command...)
	cmd := exec.CommandContext(ctx, "nsenter", args...) //nolint:gosec // a test's own command
	var stderr strings.Builder
	cmd.Stdin, cmd.Stderr = stdin, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}

// Virsh runs virsh on the host, bypassing the provider.
func (h *Host) Virsh(ctx context.Context, args ...string) (string, error) {
	return h.Run(ctx, nil, append([]string{"virsh", "-q", "-c", "qemu:///system"}, args...)...)
}

// Domains returns the names of all domains, running or not.
func (h *Host) Domains(ctx context.Context) ([]string, error) {
	out, err := h.Virsh(ctx, "list", "--all", "--name")
	return strings.Fields(out), err
}

// Volumes returns the names of the volumes in Pool.
func (h *Host) Volumes(ctx context.Context) ([]string, error) {
	if _, err := h.Virsh(ctx, "pool-refresh", Pool); err != nil {
		return nil, err
	}
	out, err := h.Virsh(ctx, "vol-list", Pool)
	var names []string
	for line := range strings.Lines(out) {
		if fields := strings.Fields(line); len(fields) > 0 {
			names = append(names, fields[0])
		}
	}
	return names, err
}

// run runs a command and includes its output in any error.
func run(name string, args ...string) error {
	out, err := exec.Command(name, args...).CombinedOutput() //nolint:gosec // short, fixed commands
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
