// Command chaos runs a fleet under injected faults and checks its invariants.
//
//	chaos SCENARIO
//
// The last output line is the summary. A run fails if an invariant is violated or a planned
// fault never occurred.
package main

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/testsuite/chaos/fleetsweeps"
	"github.com/egressfleet/egressfleet/testsuite/chaos/gcpfaults"
	"github.com/egressfleet/egressfleet/testsuite/chaos/lifecycle"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/testsuite/harness/outcome"
)

var scenarios = map[string]scenario.Scenario{
	"lifecycle": {Run: lifecycle.Run, RestartsServer: true},
	"fleet":     {Run: fleetsweeps.Run},
	"gcp":       {Run: gcpfaults.Run},
}

func main() {
	args := os.Args[1:]
	if len(args) == 3 && args[0] == lifecycle.WorkerCommand {
		lifecycle.RunWorker(args[1], args[2])
		return
	}
	if len(args) != 1 || scenarios[args[0]].Run == nil {
		fmt.Fprintln(os.Stderr, "usage: chaos", strings.Join(slices.Sorted(maps.Keys(scenarios)), "|"))
		os.Exit(2)
	}
	outcome.Main("chaos "+args[0], scenarios[args[0]].Execute)
}
