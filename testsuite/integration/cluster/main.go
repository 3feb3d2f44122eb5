//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
	"github.com/egressfleet/egressfleet/testsuite/harness/outcome"
)

// envDir passes the run's directory to the process inside the namespaces.
const envDir = "EGRESSFLEET_CLUSTER_DIR"

func main() {
	if os.Getenv(envDir) != "" {
		os.Exit(kubelab.Isolated(func() int {
			outcome.Main("cluster", run)
			return 0
		}))
	}
	if err := runIsolated(); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

// errFailed means that the inner process failed and has printed the reason.
var errFailed = errors.New("this run failed")

// runIsolated re-executes this program in temporary namespaces. A failed run keeps its logs.
func runIsolated() error {
	if err := checkPrerequisites(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "cluster-")
	if err != nil {
		return err
	}
	if err := os.Setenv(envDir, dir); err != nil {
		return err
	}
	if code := kubelab.Isolated(nil); code != 0 {
		return fmt.Errorf("%w; logs are in %s", errFailed, dir)
	}
	return os.RemoveAll(dir)
}

// run runs the suite, or the command given as arguments.
func run(ctx context.Context, out io.Writer) (passed bool, err error) {
	if len(os.Args) > 1 {
		return runWithCluster(ctx, out, os.Args[1:])
	}
	start := time.Now()
	s := &suite{out: out, start: start, dir: os.Getenv(envDir)}
	e, err := s.run(ctx)
	if err != nil {
		return false, err
	}
	s.logf("took %s", time.Since(start).Round(time.Second))
	return printReport(out, e, evaluate(e)), nil
}

// printReport prints the violations and the summary line, and reports whether the run passed.
func printReport(out io.Writer, o observations, res result) (passed bool) {
	for _, line := range res.Violations {
		_, _ = fmt.Fprintln(out, line)
	}
	_, _ = fmt.Fprintf(out, "cluster: proxies=%d kills=%d lost=%d duplicates=%d adopted=%d\n",
		o.Proxies, o.Kills, res.Lost, res.Duplicates, o.Adopted)
	return len(res.Violations) == 0
}
