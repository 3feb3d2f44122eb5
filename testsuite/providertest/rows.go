package providertest

import (
	"slices"

	"github.com/egressfleet/egressfleet/providers"
)

// Row is a conformance test for one rule of the contract.
type Row struct {
	Name    string
	Section string // section of docs/reference/provider-contract.md
	Breaks  string // the consequence of violating the rule
	// Needs lists the Suite fields that the row requires, separated by spaces.
	Needs string
	// Reports lists related bugs in other projects, as owner/repository#number.
	Reports []string

	// Apart runs the row in a subprocess, because it inspects process-wide state.
	Apart bool

	// applies returns the reason to skip the row for a profile, or "" to run it. If nil, the row
	// applies to every profile.
	applies func(providers.Profile) string

	run func(*fixture)
}

func (r Row) execute(f *fixture) {
	if r.Apart {
		f.runIsolated(r.Name, r.run)
		return
	}
	r.run(f)
}

// Rows returns every conformance test. A new row needs a mutant that it catches.
func Rows() []Row {
	return slices.Concat(
		createRows(), identityRows(), getRows(), deleteRows(), listRows(), prepareRows(),
		contextRows(), errorRows(), profileRows(), checkRows(),
		concurrencyRows(), adoptionRows(), secretRows(), observabilityRows(), payloadRows(), secondaryRows(),
		axesCreateRows(), axesMarkRows(), axesStateRows(), axesPartRows(), axesAsyncRows(), axesCallRows(), axesTraceRows(),
	)
}
