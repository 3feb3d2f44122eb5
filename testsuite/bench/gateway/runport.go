package gateway

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// This file stands in for "egressfleet up" and "egressfleet run". No request passes through either of them, and they
// would start Temporal.

// runIntercepting is egressfleetIntercepting behind the port of a run.
func runIntercepting() subject { return throughRun(egressfleetIntercepting(), true) }

// throughRun returns a gateway whose clients connect to the port of a run.
func throughRun(gateway subject, intercepts bool) subject {
	return subject{name: "a run", stub: gateway.stub, start: func(ctx context.Context, b *testbed) error {
		if err := awaitingRuns(gateway).start(ctx, b); err != nil {
			return err
		}
		hello, err := b.newHello(intercepts)
		if err != nil {
			return err
		}
		return b.attach(ctx, hello)
	}}
}

// awaitingRuns returns a gateway to which runs can attach.
func awaitingRuns(gateway subject) subject {
	return subject{name: "a run", stub: gateway.stub, start: func(ctx context.Context, b *testbed) error {
		b.isRun = true
		return gateway.start(ctx, b)
	}}
}

// newHello describes a run. If that intercepts, the testbed's clients trust its CA from now on.
func (b *testbed) newHello(intercepts bool) (hello runlink.Hello, err error) {
	hello.UID = os.Geteuid()
	if intercepts {
		hello.Certificate, hello.Key, err = ca.Generate(nil, time.Now())
		b.roots = x509.NewCertPool()
		b.roots.AppendCertsFromPEM(hello.Certificate)
	}
	return hello, err
}

func (b *testbed) runsSocket() string { return filepath.Join(b.dir, "runs.sock") }

// supervise makes an unstarted worker listen for runs.
func (b *testbed) supervise(worker *program.Program) error {
	link, workerEnd, err := supervision.Pair()
	if err != nil {
		return err
	}
	b.cleanups = append(b.cleanups, func() error {
		link.Close()
		return workerEnd.Close()
	})
	worker.Files = []*os.File{workerEnd}
	worker.Env = append(worker.Env, supervision.Variable+"=1")
	link.SendStart(supervision.Start{RunsSocket: b.runsSocket()})
	return nil
}

// attach lends the gateway a port, which becomes the testbed's address. It returns once the gateway serves the run.
func (b *testbed) attach(ctx context.Context, hello runlink.Hello) error {
	port, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return err
	}
	defer port.Close() // the gateway gets a copy
	var link *runlink.RunSide
	err = b.gateway.WaitUntil(ctx, program.StartTimeout, func(ctx context.Context) (err error) {
		link, err = runlink.Dial(ctx, b.runsSocket(), hello, port)
		return err
	})
	if err != nil {
		return fmt.Errorf("attaching a run: %w", err)
	}
	if first, _ := link.Receive(); first.Kind != runlink.Attached {
		link.Close()
		return fmt.Errorf("attaching a run: got the message %q: %s", first.Kind, first.Text)
	}
	go func() { // the counts must be read, until the gateway has stopped
		defer link.Close()
		for isOpen := true; isOpen; {
			_, isOpen = link.Receive()
		}
	}()
	b.address = port.Addr().String()
	return nil
}
