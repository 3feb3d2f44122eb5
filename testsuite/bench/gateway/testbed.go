package gateway

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
)

// round is one run of a part.
type round struct {
	name            string // names the profiles
	size, iteration int
	short           bool
}

// named returns r for one of its part's measurements, which then has its own profiles.
func (r round) named(measurement string) round {
	r.name += "-" + measurement
	return r
}

// scaled returns a tenth of a duration or an amount in a short run, and otherwise all of it.
func scaled[T ~int | ~int64 | ~uint32](r round, full T) T {
	if r.short {
		return full / 10
	}
	return full
}

// subject is a proxy under test. start sets the testbed's address and pid.
type subject struct {
	name  string
	start func(context.Context, *testbed) error
	stub  encryption
}

// measurement applies load to a testbed.
type measurement[T any] func(context.Context, *testbed) (T, error)

// compare returns one result per subject, even on error. Each round starts with another subject.
func compare[T any](ctx context.Context, r round, measure measurement[T], subjects ...subject) ([]T, error) {
	results := make([]T, len(subjects))
	for n := range subjects {
		i := (n + r.iteration) % len(subjects)
		bed := &testbed{round: r}
		err := bed.open(ctx, subjects[i])
		if err == nil {
			results[i], err = measure(ctx, bed)
		}
		if err := errors.Join(err, bed.close()); err != nil {
			return results, fmt.Errorf("%s: %w", subjects[i].name, err)
		}
	}
	return results, nil
}

// testbed is a stub and one subject. It serves a single measurement, because sockets that an
// earlier one left in TIME_WAIT would make connecting to the same ports more expensive.
type testbed struct {
	round     round
	dir       string
	upstreams []int  // the stub's ports
	address   string // of the subject
	pid       int
	token     string              // ignored by the baselines
	roots     *x509.CertPool      // of an intercepting subject
	gateway   *workerproc.Gateway // nil for the baselines
	isRun     bool                // address is the port of a run
	cleanups  []func() error
}

func (b *testbed) open(ctx context.Context, s subject) (err error) {
	if b.dir, err = os.MkdirTemp("", "bench-gateway-"); err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	stub := program.New(b.dir, "stub", self, StubCommand, string(s.stub), b.certificateFile())
	b.upstreams = make([]int, stubPorts)
	for i := range b.upstreams {
		if b.upstreams[i], err = ports.Take(); err != nil {
			return err
		}
		stub.Argv = append(stub.Argv, loopback(b.upstreams[i]))
	}
	if s.stub.toUpstream() {
		// Cleanups run in reverse order, so this one follows the end of the stub.
		b.cleanups = append(b.cleanups, func() error { return b.checkHandshakes(s.stub) })
	}
	if err := b.serve(ctx, stub, loopback(b.upstreams[stubPorts-1])); err != nil {
		return err
	}
	return s.start(ctx, b)
}

func (b *testbed) certificateFile() string { return filepath.Join(b.dir, "stub.crt") }

// serve runs p until the testbed is closed, and waits until it listens on address.
func (b *testbed) serve(ctx context.Context, p *program.Program, address string) error {
	if err := p.Start(); err != nil {
		return err
	}
	b.cleanups = append(b.cleanups, func() error {
		err := p.Alive()
		_, _ = p.Stop() // HAProxy exits with an error
		return err
	})
	return p.WaitUntil(ctx, program.StartTimeout, program.Listening(address))
}

func (b *testbed) close() (err error) {
	for _, cleanup := range slices.Backward(b.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return errors.Join(err, os.RemoveAll(b.dir))
}

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
