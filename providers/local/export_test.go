package local

import (
	"context"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// SetProcessTimeouts sets how long p waits for a process to become ready and to exit.
func SetProcessTimeouts(p providers.Provider, ready, exit time.Duration) {
	l := p.(*Provider)
	l.machine = system{executable: l.executable, readyWait: ready, exitWait: exit}
}

// SkipResumeWait makes Create give up at once on a process that an earlier Create left
// starting. A new process keeps its full time to become ready.
func SkipResumeWait(p providers.Provider) {
	l := p.(*Provider)
	l.machine = noResumeWait{l.machine}
}

type noResumeWait struct{ machine }

func (noResumeWait) awaitReady(ctx context.Context, dir string) (bool, error) {
	return system{readyWait: time.Millisecond}.awaitReady(ctx, dir)
}

// SetCancelGrace overrides cancelGrace.
func SetCancelGrace(p providers.Provider, grace time.Duration) { p.(*Provider).grace = grace }

// ObserveCalls passes the context of each machine call to onCall.
func ObserveCalls(p providers.Provider, onCall func(context.Context)) {
	l := p.(*Provider)
	l.machine = spyMachine{l.machine, onCall}
}

type spyMachine struct {
	machine
	onCall func(context.Context)
}

func (s spyMachine) listen(ctx context.Context, endpoint netip.AddrPort) (*os.File, error) {
	s.onCall(ctx)
	return s.machine.listen(ctx, endpoint)
}

func (s spyMachine) start(ctx context.Context, dir string, listener *os.File) error {
	s.onCall(ctx)
	return s.machine.start(ctx, dir, listener)
}

func (s spyMachine) awaitReady(ctx context.Context, dir string) (bool, error) {
	s.onCall(ctx)
	return s.machine.awaitReady(ctx, dir)
}

func (s spyMachine) stop(ctx context.Context, dir string) error {
	s.onCall(ctx)
	return s.machine.stop(ctx, dir)
}

// Exhaust makes listen fail with ENOBUFS until restore is called.
func Exhaust(p providers.Provider) (restore func()) {
	l := p.(*Provider)
	original := l.machine
	l.machine = exhaustedMachine{original}
	return func() { l.machine = original }
}

type exhaustedMachine struct{ machine }

func (exhaustedMachine) listen(context.Context, netip.AddrPort) (*os.File, error) {
	return nil, os.NewSyscallError("socket", unix.ENOBUFS)
}

// FailStarts makes Create fail after writing its record, until restore is called.
func FailStarts(p providers.Provider) (restore func()) {
	l := p.(*Provider)
	original := l.machine
	l.machine = failingMachine{original}
	return func() { l.machine = original }
}

type failingMachine struct{ machine }

func (failingMachine) start(context.Context, string, *os.File) error {
	return providerkit.Transientf("injected start failure")
}
