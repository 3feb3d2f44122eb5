//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/temporalserver"
)

const (
	mebibyte   = 1 << 20
	limit      = 128 * mebibyte // bytes
	runTimeout = 30 * time.Minute
)

func main() {
	if len(os.Args) > 2 && os.Args[1] == initCommand {
		fmt.Fprintln(os.Stderr, "memory:", enter(os.Args[2], os.Args[3:])) // it returns only with an error
		os.Exit(1)
	}
	size := flag.Int("proxies", 2000, "number of proxies; the memory limit is sized for 2000")
	flag.Parse()
	if *size < preemptOneIn {
		fmt.Fprintf(os.Stderr, "memory: -proxies: %d is less than %d\n", *size, preemptOneIn)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *size)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "memory:", err)
		os.Exit(1)
	}
}

// run runs the suite and prints the summary. A failed run keeps its files.
func run(ctx context.Context, size int) (err error) {
	dir, err := os.MkdirTemp("", "memory-")
	if err != nil {
		return err
	}
	defer func() {
		if err == nil {
			err = os.RemoveAll(dir)
		} else {
			fmt.Fprintln(os.Stderr, "memory: logs are in", dir)
		}
	}()
	start := time.Now()
	m, err := measure(ctx, dir, size)
	if err != nil {
		return err
	}
	fmt.Printf("took %s; %s\n", time.Since(start).Round(time.Second), m)
	fmt.Printf("memory: proxies=%d limit=%dMiB rss_max=%dMiB ok\n", size, limit/mebibyte, m.PeakRSS/mebibyte)
	return nil
}

// measure starts Temporal, the backend and the worker, and runs the workload.
func measure(ctx context.Context, dir string, size int) (m measurements, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, runTimeout, fmt.Errorf("timed out after %s; many major_faults above "+
		"indicate a memory shortage, few a busy machine", runTimeout))
	defer cancel()
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = errors.Join(context.Cause(ctx), err)
		}
	}()
	server, err := temporalserver.NewStandalone(dir)
	if err != nil {
		return m, err
	}
	if err := server.Open(ctx); err != nil {
		return m, err
	}
	defer func() {
		_, stopErr := server.Stop()
		err = errors.Join(err, stopErr)
	}()
	cloud, err := newCloud(ctx, size)
	if err != nil {
		return m, err
	}
	root, err := devserver.Root()
	if err != nil {
		return m, err
	}
	c, err := newContainer(dir, filepath.Join(root, "bin", "worker-static"))
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, c.remove()) }()
	s := &suite{cloud: cloud, container: c, started: time.Now(), size: size}
	defer c.stop()
	if err := s.start(ctx, server.Address); err != nil {
		return m, err
	}
	go s.logProgress(ctx)
	return s.run(ctx)
}
