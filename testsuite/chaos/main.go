// Command chaos runs a fleet under injected faults and checks its invariants.
//
//	chaos SCENARIO [FLAGS]
//
// The last output line is the summary. A run fails if an invariant is violated or a planned
// fault never occurred.
//
// A failed run keeps its logs and its database, which "bin/temporal server start-dev --db-filename" opens. The
// scenarios "gateway" and "pool" need Linux. On macOS, "fleet" needs an "ifconfig lo0 alias" for each proxy.
package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/testsuite/chaos/fleetsweeps"
	"github.com/egressfleet/egressfleet/testsuite/chaos/gatewayfaults"
	"github.com/egressfleet/egressfleet/testsuite/chaos/gcpfaults"
	"github.com/egressfleet/egressfleet/testsuite/chaos/lifecycle"
	"github.com/egressfleet/egressfleet/testsuite/chaos/poolrollouts"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/testsuite/harness/outcome"
)

var scenarios = map[string]scenario.Scenario{
	"lifecycle": {Run: lifecycle.Run, RestartsServer: true},
	"fleet":     {Run: fleetsweeps.Run},
	"gcp":       {Run: gcpfaults.Run},
	"pool":      {Run: poolrollouts.Run, RestartsServer: true},
	"gateway":   gatewayfaults.Scenario(),
}

func main() {
	args := os.Args[1:]
	if len(args) == 3 && args[0] == scenario.WorkerCommand {
		scenario.RunWorker(args[1], args[2])
		return
	}
	if len(args) == 0 || scenarios[args[0]].Run == nil {
		usage()
	}
	selected, flags := scenarios[args[0]], flag.NewFlagSet("chaos "+args[0], flag.ExitOnError)
	if selected.Flags != nil {
		selected.Flags(flags)
	}
	if flags.Parse(args[1:]) != nil || flags.NArg() > 0 {
		usage()
	}
	outcome.Main(flags.Name(), selected.Execute)
}

func usage() {
	fmt.Fprintln(os.Stderr, "usage: chaos", strings.Join(slices.Sorted(maps.Keys(scenarios)), "|"), "[flags]")
	os.Exit(2)
}
