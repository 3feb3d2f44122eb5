package scenario

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/worker"

	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/remote"
)

// WorkerCommand is the subcommand that calls RunWorker with its two arguments.
const WorkerCommand = "worker"

// The providers of a worker process. Proxies on East and West are probed through to a target.
const (
	RemoteProvider = "fake"
	East           = "east"
	West           = "west"
)

// SocketOf returns where a worker process that was given socket reaches a provider.
func SocketOf(socket, provider string) string {
	if provider == RemoteProvider {
		return socket
	}
	return socket + "-" + provider
}

const (
	redialInterval = 500 * time.Millisecond
	readyLine      = "up" // printed once the worker is polling
)

// RunWorker runs a worker for the Temporal server at address and the backend at socket. It
// returns when stdin closes, so that the process cannot outlive its parent.
func RunWorker(address, socket string) {
	logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
	slog.SetDefault(logger)
	go func() {
		for {
			err := work(context.Background(), address, socket, logger)
			logger.Warn("reconnecting to Temporal", slog.Any("error", err))
			<-time.After(redialInterval)
		}
	}()
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// work runs a worker until it cannot reach the server.
func work(ctx context.Context, address, socket string, logger *slog.Logger) error {
	c, err := client.DialContext(ctx, client.Options{HostPort: address, Logger: log.NewStructuredLogger(logger)})
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	target, err := serveProbeTarget(ctx, logger)
	if err != nil {
		return err
	}
	remotes := map[string]providers.Provider{}
	for _, name := range []string{RemoteProvider, East, West} {
		remotes[name] = remote.New(name, SocketOf(socket, name))
	}
	fleetClient := fleet.New(c, Installation)
	fatal := make(chan error, 1)
	stop, err := Worker{
		Providers: remotes, Timing: FastTiming(10 * time.Second), Logger: logger,
		Options:         worker.Options{OnFatalError: func(err error) { fatal <- err }},
		ExtraActivities: func(instances *instance.Activities) []any { return poolActivities(instances, fleetClient, target) },
	}.Start(ctx, c)
	if err != nil {
		return err
	}
	defer stop()
	go renewPools(ctx, fleetClient)
	fmt.Println(readyLine)
	return fmt.Errorf("worker stopped: %w", <-fatal)
}
