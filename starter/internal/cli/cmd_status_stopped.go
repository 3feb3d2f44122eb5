package cli

import (
	"path/filepath"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/backend/trial"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/runreport"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// stoppedFolder is the status of a folder whose fleet is not running. It has no problem if that is as it should be.
type stoppedFolder struct {
	v1.FleetStatus
	LatestRun *runreport.Report `json:"latestRun,omitempty"`
	// PreviousRun is the run of the same command before LatestRun.
	PreviousRun *runreport.Report `json:"previousRun,omitempty"`
}

// printStoppedFolder is "status" for the folder in the working directory.
//
// It exits with exitUnavailable even after a good run. Scripts take 0 to mean that the proxy URL works, as in
// "until egressfleet status; do sleep 1; done".
func (a *app) printStoppedFolder() error {
	stateDir, err := filepath.Abs(folder.StateDir) // the user may be in a directory below the folder
	if err != nil {
		return err
	}
	state := statedir.At(stateDir)
	latest, previous, err := runreport.Latest(state)
	if err != nil {
		a.warn("warning: cannot read the reports of runs: %v", err)
	}

	in := status.Input{Now: a.Now(), Stale: true}
	if latest == nil || !a.isRightlyStopped(state) {
		in.Known = []v1.FleetProblem{a.fleetStopped()}
	}
	s := stoppedFolder{FleetStatus: status.Of(in), LatestRun: latest, PreviousRun: previous}
	if err := a.printResult(s, stoppedFolderText(a.view(), s)); err != nil {
		return err
	}
	return reportedError{exitUnavailable}
}

// isRightlyStopped reports whether the folder is known to have no VM, and its latest fleet was not that of "up".
func (a *app) isRightlyStopped(state *statedir.Dir) bool {
	if trial.AnyRecorded() { // the test instance of "doctor --create"
		return false
	}
	if state.IsBetweenRuns() {
		return true
	}
	// Every run may have failed before it started a fleet. Then no backend has been asked what it has.
	found, _ := fleetdir.Find()
	hasNeverStarted := found.LastRun().PID == 0
	return hasNeverStarted && !a.mayHaveInstances()
}

func (a *app) fleetStopped() v1.FleetProblem {
	p := v1.FleetProblem{
		Severity: v1.SeverityCritical, Kind: v1.ProblemFleetStopped, Summary: "The fleet of this folder is not running",
		Cause: `No "egressfleet up" runs here.`,
		Next:  `Start it with "egressfleet up".`,
	}
	if a.mayHaveInstances() {
		p.Cause += " Any VMs that it created still run, and are billed."
		p.Next = `Start it with "egressfleet up", or delete its VMs with "egressfleet down".`
	}
	return p
}

// mayHaveInstances is false for a folder that has no provider and is not known to have had one, as with only a list.
func (a *app) mayHaveInstances() bool {
	record, err := statedir.At(folder.StateDir).LoadRecord(a.Types)
	if err != nil || record.Partial || len(record.Backends()) > 0 {
		return true
	}
	entries, err := registry.LoadFile(settings.InForce().ProvidersFile)
	return err != nil || len(entries) > 0
}
