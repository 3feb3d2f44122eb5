package local

import (
	"context"
	"net/netip"
	"os"
)

// machine abstracts sockets and processes so that tests can inject faults. The dir arguments are
// instance directories.
type machine interface {
	// listen returns a listening TCP socket for a child process to inherit.
	listen(ctx context.Context, endpoint netip.AddrPort) (*os.File, error)
	// start runs the proxy process and waits until it is serving. If ctx is done first, the
	// process keeps starting.
	start(ctx context.Context, dir string, listener *os.File) error
	// inspect returns the state of the process.
	inspect(dir string) (processState, error)
	// awaitReady waits for a process that an earlier call started. It returns false if the
	// process exits or times out.
	awaitReady(ctx context.Context, dir string) (bool, error)
	// stop terminates the process and waits for it to exit.
	stop(ctx context.Context, dir string) error
}

// processState is read from the alive file. A process that is ready but not alive has exited
// after serving.
type processState struct {
	pid   int // 0 until written
	ready bool
	alive bool
}
