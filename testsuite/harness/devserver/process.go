package devserver

import (
	"context"
	"net"
	"os"
	"os/exec"

	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// Process is a development server backed by a database file, so it can be killed and restarted.
type Process struct {
	Address   string // host:port, stable across restarts
	cli       string
	file      string
	extraArgs []string
	process   *program.Process // the latest run
}

// NewProcess reserves a loopback port for a server without starting it. extraArgs are passed to
// `temporal server start-dev`.
func NewProcess(file string, extraArgs ...string) (*Process, error) {
	cli, err := CLI()
	if err != nil {
		return nil, err
	}
	port, err := ports.Take()
	if err != nil {
		return nil, err
	}
	return &Process{Address: address(port), cli: cli, file: file, extraArgs: extraArgs}, nil
}

// Start starts the server and waits until it accepts clients. The caller must stop it.
func (p *Process) Start(ctx context.Context) error {
	host, port, err := net.SplitHostPort(p.Address)
	if err != nil {
		return err
	}
	args := append([]string{
		"server", "start-dev", "--headless", "--ip", host, "--port", port, "--log-level", "error",
		"--db-filename", p.file, "--sqlite-pragma", "journal_mode=WAL", "--sqlite-pragma", "synchronous=NORMAL",
		"--dynamic-config-value", noVersionCheck,
	}, append(searchAttributeFlags(), p.extraArgs...)...)
	cmd := exec.Command(p.cli, args...) //nolint:gosec // outlives ctx
	if p.process, err = program.StartWithLogFile("temporal", cmd, p.file+".log"); err != nil {
		return err
	}
	if err = p.process.WaitUntil(ctx, program.StartTimeout, p.dial); err != nil {
		_ = p.process.Kill()
	}
	return err
}

func (p *Process) dial(ctx context.Context) error {
	c, err := client.DialContext(ctx, client.Options{HostPort: p.Address, Logger: Quiet()})
	if err == nil {
		c.Close()
	}
	return err
}

// PID returns the process ID of a started server.
func (p *Process) PID() int { return p.process.PID() }

// Stop sends the server a signal and waits for it to exit, with any status. It fails if the server
// has already exited.
func (p *Process) Stop(s os.Signal) error {
	err := p.process.Alive()
	_ = p.process.Terminate(s, program.StopTimeout)
	return err
}
