package devserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"time"

	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

const pollInterval = 100 * time.Millisecond

// Process is a development server backed by a database file, so it can be killed and restarted.
type Process struct {
	Address   string // host:port, stable across restarts
	cli       string
	file      string
	extraArgs []string
	cmd       *exec.Cmd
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
	}, append(searchAttributeFlags(), p.extraArgs...)...)
	p.cmd = exec.Command(p.cli, args...) //nolint:gosec // outlives ctx
	if err := p.cmd.Start(); err != nil {
		return err
	}
	if err := p.waitReady(ctx); err != nil {
		return errors.Join(err, p.Stop(os.Kill))
	}
	return nil
}

// PID returns the process ID of a started server.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Stop sends the server a signal and waits for it to exit.
func (p *Process) Stop(s os.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil {
		return err
	}
	_ = p.cmd.Wait() // any exit status is fine
	return nil
}

func (p *Process) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		c, err := client.DialContext(ctx, client.Options{HostPort: p.Address, Logger: Quiet()})
		if err == nil {
			c.Close()
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s on %s: %w", p.cli, p.Address, err)
		case <-time.After(pollInterval):
		}
	}
}
