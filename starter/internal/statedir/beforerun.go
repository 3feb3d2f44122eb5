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
	if err := d.removeRunsOnly(); err != nil {
		return err
	}
	if err := atomicfile.Write(d.Path(BeforeRunFile), []byte(before), FileMode); err != nil {
		return err
	}
	if before != HadInstances {
		// Without this file, "status" only warns needlessly, which is no reason to fail a crawl.
		_ = atomicfile.Write(d.Path(runsOnlyFile), []byte(before), FileMode)
	}
	return nil
}

// IsBetweenRuns reports whether the folder's latest fleet was started by runs, and its instances are known to be gone.
//
// A missing database does not show that, because a folder that has lost its state may still have instances. So a fleet
// whose instances runs may delete leaves runsOnlyFile, which outlasts it. BeforeRunFile then goes either after a
// verified deletion, or in ForgetRuns, which takes runsOnlyFile with it.
func (d *Dir) IsBetweenRuns() bool {
	if d.Has(BeforeRunFile) {
		return false
	}
	text, _ := limitfile.Read(d.Path(runsOnlyFile), MaxFileBytes)
	switch BeforeRun(text) {
	case HadNothing:
		return !d.Has(RecordFile) // which the "up" of an older release writes without removing runsOnlyFile
	case HadDatabase:
		return true
	default:
		return false
	}
}

func (d *Dir) removeRunsOnly() error {
	if !d.Has(runsOnlyFile) {
		return nil
	}
	if err := os.Remove(d.Path(runsOnlyFile)); err != nil {
		return err
	}
	_ = atomicfile.SyncDir(d.Root()) // not every file system can
	return nil
}

// ProviderFlags returns the flags of a fleet that runs have started.
func (d *Dir) ProviderFlags() supervision.ProviderFlags {
	return supervision.ProviderFlags{Dir: d.Path(ProviderFlagsDir)}
}

// ClearProviderFlags clears the flags of all providers.
func (d *Dir) ClearProviderFlags() error { return os.RemoveAll(d.Path(ProviderFlagsDir)) }

// ForgetRuns undoes SaveBeforeRun for good, also across a crash of the machine. The fleet is then the user's own.
func (d *Dir) ForgetRuns() error {
	if err := d.removeRunsOnly(); err != nil {
		return err
	}
	return d.FinishRuns()
}

// FinishRuns is ForgetRuns for a fleet whose instances have all been deleted, and which is therefore between runs.
func (d *Dir) FinishRuns() error {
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
