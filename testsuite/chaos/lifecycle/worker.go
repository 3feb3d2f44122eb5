package lifecycle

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

	"github.com/egressfleet/egressfleet/testsuite/chaos/remote"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

// WorkerCommand is the subcommand that calls RunWorker with its two arguments.
const WorkerCommand = "worker"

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
	fatal := make(chan error, 1)
	stop, err := scenario.Worker{
		ProviderName: providerName, Provider: remote.New(providerName, socket),
		Timing: scenario.FastTiming(10 * time.Second), Logger: logger,
		Options: worker.Options{OnFatalError: func(err error) { fatal <- err }},
	}.Start(ctx, c)
	if err != nil {
		return err
	}
	defer stop()
	fmt.Println(readyLine)
	return fmt.Errorf("worker stopped: %w", <-fatal)
}
