// Package scenario holds the code that chaos scenarios share: the Temporal server, workers,
// bulk requests, settling and the report.
package scenario

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

// Names that every scenario uses for its proxies.
const (
	Namespace    = "default"
	Installation = "chaos"
)

// PollInterval is the time between two checks of a condition.
const PollInterval = time.Second

// Scenario is one chaos test.
type Scenario struct {
	// Run injects the faults and checks the outcome. An error means that it could not finish.
	Run func(context.Context, *Env) (Report, error)
	// RestartsServer puts Temporal on a database file and sets Env.Server.
	RestartsServer bool
	// Flags optionally defines the scenario's command-line flags.
	Flags func(*flag.FlagSet)
}

// Env is a Temporal server without workers, and clients for it.
type Env struct {
	Dir      string             // for logs and sockets; kept if the run fails
	Server   *devserver.Process // nil unless Scenario.RestartsServer is set
	Temporal client.Client
	Fleet    *fleet.Client

	out io.Writer
}

// Execute runs the scenario in a new Env, prints the report and returns whether it passed.
func (s Scenario) Execute(ctx context.Context, out io.Writer) (passed bool, err error) {
	env := &Env{out: out}
	if env.Dir, err = os.MkdirTemp("", "chaos-"); err != nil {
		return false, err
	}
	start := time.Now()
	report, err := s.runWithServer(ctx, env)
	env.Logf("took %s", time.Since(start).Round(time.Second))
	if err == nil && report.passed() {
		return report.Print(out), os.RemoveAll(env.Dir)
	}
	if os.Remove(env.Dir) != nil { // succeeds only if there is nothing to keep
		env.Logf("logs are in %s", env.Dir)
	}
	if err != nil {
		return false, err
	}
	return report.Print(out), nil
}

func (s Scenario) runWithServer(ctx context.Context, env *Env) (_ Report, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	address, stop, err := s.startServer(ctx, env)
	if err != nil {
		return Report{}, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	env.Temporal, err = client.DialContext(ctx, client.Options{HostPort: address, Logger: devserver.Quiet()})
	if err != nil {
		return Report{}, err
	}
	defer env.Temporal.Close()
	env.Fleet = fleet.New(env.Temporal, Installation)
	return s.Run(ctx, env)
}

func (s Scenario) startServer(ctx context.Context, env *Env) (address string, stop func() error, err error) {
	if !s.RestartsServer {
		server, err := devserver.Start(ctx, devserver.OnePartition()...)
		if err != nil {
			return "", nil, err
		}
		return server.Address, server.Stop, nil
	}
	env.Server, err = devserver.NewProcess(filepath.Join(env.Dir, "temporal.db"), devserver.OnePartition()...)
	if err != nil {
		return "", nil, err
	}
	stop = func() error {
		_ = env.Server.Stop(os.Kill) // an aborted scenario may have stopped it already
		return nil
	}
	return env.Server.Address, stop, env.Server.Start(ctx)
}

// Logf prints a progress line.
func (e *Env) Logf(format string, args ...any) { _, _ = fmt.Fprintf(e.out, format+"\n", args...) }

// Settle polls done until it returns true or an error. A timeout returns false without an
// error, so that the scenario can still report the state it reached.
func (e *Env) Settle(ctx context.Context, goal string, timeout time.Duration, done func() (bool, error)) (bool, error) {
	for start := time.Now(); ; {
		switch ok, err := done(); {
		case err != nil:
			return false, err
		case ok:
			e.Logf("%s after %s", goal, time.Since(start).Round(time.Second))
			return true, nil
		case time.Since(start) > timeout:
			e.Logf("not reached within %s: %s", timeout, goal)
			return false, nil
		}
		if err := sleep.For(ctx, PollInterval); err != nil {
			return false, err
		}
	}
}

// Serve serves a fake backend until ctx is done, and returns the address that it listens on.
func Serve(ctx context.Context, network, address string, backend http.Handler) (string, error) {
	l, err := new(net.ListenConfig).Listen(ctx, network, address)
	if err != nil {
		return "", err
	}
	srv := &http.Server{Handler: backend, ReadHeaderTimeout: time.Minute}
	go func() { _ = srv.Serve(l) }()
	context.AfterFunc(ctx, func() { _ = srv.Close() })
	return l.Addr().String(), nil
}
