// Package worker is the egressfleet server. Depending on its roles, it runs workflows and
// activities, serves the API or the gateway, or checks for open proxies from an outside network.
//
// This package has only the command and the order of the start, which Run shows. Each role has a package beside it.
package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/stopsignal"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/heaplimit"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// Exit codes.
const (
	exitOK      = 0
	exitFailure = 1
	exitUsage   = 2 // invalid flag, setting or file, so restarting does not help; for replay, any lack of a verdict
)

// Main runs the program with the process's arguments and returns its exit code.
func Main(factories []registry.Factory) int {
	if len(os.Args) > 1 && os.Args[1] == local.Command {
		return local.Main(os.Args[2:]) // an instance of the local provider, not a worker
	}
	log.SetOutput(siteDataFilter{log.Writer()})
	heaplimit.Set()
	ctx, stop := stopsignal.NotifyContext(context.Background())
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal kills the process
	go heaplimit.BoundGrowth(ctx)
	cmd := NewCommand(Run, factories...)
	return ExitCode(os.Stderr, cmd.ExecuteContext(ctx))
}

// ExitCode prints an error and returns the exit code for it.
func ExitCode(w io.Writer, err error) int {
	if err == nil {
		return exitOK
	}
	_, _ = fmt.Fprintf(plaintext.Writer{W: w}, "egressfleet-worker: %v\n", err)
	if _, usage := errors.AsType[lifecycle.UsageError](err); usage {
		return exitUsage
	}
	return exitFailure
}
