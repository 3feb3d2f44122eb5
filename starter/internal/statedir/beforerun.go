package statedir

import (
	"os"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

// BeforeRun is what a folder had when "egressfleet run" started its fleet, and so what the last run must leave. It is
// stored in BeforeRunFile before any instance can be created, and removed once the folder is like that again.
//
// The file is what permits a run to delete. Whoever makes the fleet the user's own, as "up" and "restore" do, must
// therefore remove it.
type BeforeRun string

// The values of BeforeRun.
const (
	HadNothing   BeforeRun = "nothing"
	HadDatabase  BeforeRun = "database" // of a stopped fleet without instances
	HadInstances BeforeRun = "instances"
)

// BeforeRun returns HadInstances unless the record clearly says otherwise, so it never guesses that instances may be
// deleted.
func (d *Dir) BeforeRun() (_ BeforeRun, startedByRun bool) {
	text, _ := limitfile.Read(d.Path(BeforeRunFile), MaxFileBytes)
	if before := BeforeRun(text); before == HadNothing || before == HadDatabase {
		return before, true
	}
	return HadInstances, d.Has(BeforeRunFile)
}

// SaveBeforeRun marks the fleet as started by runs.
func (d *Dir) SaveBeforeRun(before BeforeRun) error {
	return atomicfile.Write(d.Path(BeforeRunFile), []byte(before), FileMode)
}

// ProviderFlags returns the flags of a fleet that runs have started.
func (d *Dir) ProviderFlags() supervision.ProviderFlags {
	return supervision.ProviderFlags{Dir: d.Path(ProviderFlagsDir)}
}

// ClearProviderFlags clears the flags of all providers.
func (d *Dir) ClearProviderFlags() error { return os.RemoveAll(d.Path(ProviderFlagsDir)) }

// ForgetRuns undoes SaveBeforeRun for good, also across a crash of the machine.
func (d *Dir) ForgetRuns() error {
	if !d.Has(BeforeRunFile) {
		return d.ClearProviderFlags()
	}
	if err := os.Remove(d.Path(BeforeRunFile)); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(d.Root()); err != nil {
		return err
	}
	return d.ClearProviderFlags()
}
