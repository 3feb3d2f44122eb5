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
	return subject{name: "a run", stub: gateway.stub, start: func(ctx context.Context, b *testbed) (err error) {
		b.isRun = true
		if err := gateway.start(ctx, b); err != nil {
			return err
		}
		hello := runlink.Hello{UID: os.Geteuid()}
		if intercepts {
			hello.Certificate, hello.Key, err = ca.Generate(nil, time.Now())
			if err != nil {
				return err
			}
			b.roots = x509.NewCertPool()
			b.roots.AppendCertsFromPEM(hello.Certificate)
		}
		return b.attach(ctx, hello)
	}}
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

// attach lends the gateway a port, which becomes the testbed's address.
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
	go func() { // the counts must be read, until the gateway has stopped
		defer link.Close()
		for isOpen := true; isOpen; {
			_, isOpen = link.Receive()
		}
	}()
	b.address = port.Addr().String()
	return nil
}
