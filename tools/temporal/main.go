// Command temporal is Temporal's CLI with one more command, fleet-server, which runs the server of a fleet.
//
// The CLI's own "server start-dev" opens six ports that serve every user of the machine, and has no flag against that.
// fleet-server puts the same server together from its supported options, so that each port either asks for a secret or
// admits only its owner:
//
//   - The frontend, history and matching services require a client certificate, whose key never leaves this process.
//   - The port that clients use admits only the owner, and relays to the frontend. Clients thus need no flags.
//   - The Web UI's port requires a secret of the supervisor, which checks each user before it forwards a request.
//   - The HTTP API, the metrics and the profiler have no port.
//
// A running supervisor can be of an earlier release than this program, so the flags of fleet-server must stay.
package main

import (
	"context"
	"fmt"
	"os"
	_ "time/tzdata" // for schedules, on a machine without a time zone database

	"github.com/temporalio/cli/temporalcli"

	"github.com/egressfleet/egressfleet/internal/base/stopsignal"
)

const (
	serverCommand = "fleet-server"
	// versionMark tells the egressfleet CLI that a program called temporal has serverCommand.
	versionMark = "+egressfleet"
)

func main() {
	if len(os.Args) < 2 || os.Args[1] != serverCommand {
		temporalcli.Version += versionMark
		temporalcli.Execute(context.Background(), temporalcli.CommandOptions{})
		return
	}

	ctx, stop := stopsignal.NotifyContext(context.Background())
	err := runServer(ctx, parseOptions(os.Args[2:]))
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(1)
	}
}
