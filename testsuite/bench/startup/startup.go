// Package startup measures the time from `make run` to working proxies, with warm build caches.
package startup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

const (
	sampleProxies = 2 // created by `make run`
	maxSeconds    = 15
	startTimeout  = 5 * time.Minute
	// readyLine is the last line that `make run` prints at startup.
	readyLine = "egressfleet is ready"
)

// Part returns the startup benchmark.
func Part() runner.Part {
	return runner.Part{
		Name: "start", Description: "make run, with everything compiled, until its proxies carry traffic",
		Sizes: []int{sampleProxies}, SingleSizeReason: "`make run` starts two", Open: open,
		Figures: []runner.Figure{
			// Baseline: starting only the Temporal server.
			{Name: "start", Unit: "s", Limit: runner.AtMost(maxSeconds), AtSize: sampleProxies},
			// The build step, which is included in "start".
			{Name: "make", Unit: "s"},
		},
	}
}

// fixture is a checkout with its binaries built.
type fixture struct {
	root string
}

func open(ctx context.Context, _ int) (runner.Fixture, error) {
	root, err := devserver.Root()
	if err != nil {
		return runner.Fixture{}, err
	}
	fx := &fixture{root: root}
	if err := fx.build(ctx); err != nil { // warm the caches
		return runner.Fixture{}, err
	}
	return runner.Fixture{Run: fx.run}, nil
}

// build runs the prerequisites of `make run`.
func (fx *fixture) build(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, "make", "tool-temporal", "build")
	cmd.Dir = fx.root
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("make tool-temporal build: %w\n%s", err, output)
	}
	return nil
}

// run times the server alone and the whole fleet, each with empty state.
func (fx *fixture) run(ctx context.Context, iteration int) (runner.Samples, error) {
	var serverTime, buildTime, fleetTime time.Duration
	dir, err := os.MkdirTemp("", "bench-start-")
	if err != nil {
		return nil, err
	}
	err = runner.Alternate(iteration,
		func() (err error) { serverTime, err = timeServer(ctx, dir); return err },
		func() (err error) {
			start := time.Now()
			if err := fx.build(ctx); err != nil {
				return err
			}
			buildTime = time.Since(start)
			fleetTime, err = fx.timeFleet(ctx, dir)
			return err
		})
	if err := errors.Join(err, os.RemoveAll(dir)); err != nil {
		return nil, err
	}
	return runner.Samples{
		"start": {Value: (buildTime + fleetTime).Seconds(), Baseline: serverTime.Seconds()},
		"make":  {Value: buildTime.Seconds()},
	}, nil
}

// timeServer times the start of Temporal on a database file, as `make run` uses it.
func timeServer(ctx context.Context, dir string) (elapsed time.Duration, err error) {
	server, err := devserver.NewProcess(filepath.Join(dir, "alone.db"))
	if err != nil {
		return 0, err
	}
	start := time.Now()
	if err := server.Start(ctx); err != nil {
		return 0, err
	}
	elapsed = time.Since(start)
	return elapsed, server.Stop(os.Interrupt)
}

// timeFleet times `egressfleet dev` until it is ready, then stops it and cleans up.
func (fx *fixture) timeFleet(ctx context.Context, dir string) (elapsed time.Duration, err error) {
	env, err := environment(filepath.Join(dir, "dev"))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, fx.starter(env, "dev", "clean").Run()) }()
	log, start := new(output.Log), time.Now()
	dev, err := program.Start("egressfleet dev", fx.starter(env, "dev"), log)
	if err != nil {
		return 0, err
	}
	err = dev.WaitUntil(ctx, startTimeout, func(context.Context) error { return checkReady(log.String()) })
	elapsed = time.Since(start)
	return elapsed, errors.Join(err, dev.Terminate(os.Interrupt, program.StopTimeout)) // it stops its children
}

// starter returns a bin/egressfleet command.
func (fx *fixture) starter(env []string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(fx.root, "bin", "starter"), args...) //nolint:gosec // trusted path
	cmd.Dir, cmd.Env = fx.root, env
	return cmd
}

// checkReady returns an error unless log has readyLine as a line of its own.
func checkReady(log string) error {
	if !strings.Contains("\n"+log, "\n"+readyLine+"\n") {
		return fmt.Errorf("it has not printed %q", readyLine)
	}
	return nil
}

// environment gives a run its own directory and ports.
func environment(dir string) ([]string, error) {
	env := append(os.Environ(), "EGRESSFLEET_DEV_DIR="+dir)
	for _, name := range []string{"API", "METRICS", "TEMPORAL", "UI", "ECHO", "GATEWAY"} {
		port, err := ports.Take()
		if err != nil {
			return nil, err
		}
		env = append(env, "EGRESSFLEET_"+name+"_PORT="+strconv.Itoa(port))
	}
	return env, nil
}
