package up

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/apply"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// ForRuns is Run for a fleet that "egressfleet run" starts. It records what the folder had before, calls serve once the
// fleet has started, and stops the processes when that returns.
func ForRuns(
	ctx context.Context, cfg settings.Folder, types providertype.Table, out io.Writer, serve func(context.Context),
) error {
	if err := checkMachine(ctx, cfg, ownedByRuns, out); err != nil {
		return err
	}
	return disk.WithSpace(folder.StateDir, func() error {
		return withFallback(ctx, cfg, out, func(cfg settings.Folder) error {
			f, err := openOnFreePorts(ctx, cfg, types, out)
			if err != nil {
				return err
			}
			defer f.Close()
			// No signal kills the worker early. It would leave creates under way, whose instances the deletion could miss.
			defer f.Stop(context.WithoutCancel(ctx))
			if _, err := f.Start(ctx); err != nil {
				return err
			}
			serve(ctx)
			return nil
		})
	})
}

// openOnFreePorts looks again if another folder's run has taken a port since that was found free.
func openOnFreePorts(
	ctx context.Context, cfg settings.Folder, types providertype.Table, out io.Writer,
) (*Fleet, error) {
	const maxAttempts = 4
	for attempt := 1; ; attempt++ {
		f, err := open(ctx, cfg, types, out, ownedByRuns)
		if !errors.Is(err, syscall.EADDRINUSE) || attempt == maxAttempts {
			return f, err
		}
	}
}

// decidesOwnership reports whether this start must find out if runs may delete the fleet's instances.
func (f *Fleet) decidesOwnership() bool {
	before, _ := f.state.BeforeRun()
	isOfEarlierRuns := before != statedir.HadInstances
	return f.owner == ownedByRuns && !isOfEarlierRuns
}

// recordOwner stores whether runs may delete the fleet. For a run, it keeps that right of earlier runs, which are
// still using the fleet or have been killed.
func (f *Fleet) recordOwner() error {
	if f.owner == ownedByUser {
		return f.takeOverFromRuns()
	}
	before, _ := f.state.BeforeRun()
	if f.decidesOwnership() {
		before = f.found.beforeRun()
	}
	if err := f.flagProviders(before); err != nil {
		return err
	}
	f.beforeRun = before
	return f.state.SaveBeforeRun(before)
}

// beforeRun needs a listing that has passed checkListing. It goes by the backends first, because a folder that has lost
// its database may still have instances.
func (found findings) beforeRun() statedir.BeforeRun {
	switch {
	case found.hasInstances():
		return statedir.HadInstances
	case found.hasFleet:
		return statedir.HadDatabase
	default:
		return statedir.HadNothing
	}
}

// wouldCreateInstances reports whether the start would do more than keep up the instances that exist.
func (f *Fleet) wouldCreateInstances() bool {
	if hasOnlyAList := len(f.found.existing.Backends) == 0; hasOnlyAList {
		return false
	}
	applied, err := apply.LoadRecord(f.state)
	if err != nil || !f.found.hasInstances() {
		return true
	}
	return slices.ContainsFunc(f.found.entries, func(e manifest.Entry) bool {
		isEdited, _ := applied.Update(e) // a decoded document can be encoded
		return isEdited
	})
}

func (found findings) hasInstances() bool { return len(found.existing.Instances()) > 0 }

// unaccountedError ends a run in a folder that has instances but no record of them. Nothing tells those of a killed job
// from those of one that is still crawling. The advice precedes the list, which an alert may cut off.
func (found findings) unaccountedError() error {
	instances := found.existing.Instances()
	return fmt.Errorf("this folder's state does not account for %s, so nothing was created or deleted\n"+
		`If no other copy of the folder is in use, a killed run has left them; delete them with "egressfleet down" in %s.`+
		"\n"+`To keep them instead, start "egressfleet up", and run "egressfleet adopt --yes".`+
		"\nThey are running%s:\n%s",
		explain.Plural(len(instances), "instance"), folder.Here(), inventory.Billing(instances),
		strings.TrimRight(inventory.Table(instances), "\n"))
}

// takeOverFromRuns makes the fleet of a killed "egressfleet run" the user's, so that no later run deletes it.
func (f *Fleet) takeOverFromRuns() error {
	if before, startedByRun := f.state.BeforeRun(); startedByRun && before != statedir.HadInstances {
		f.logf(`taking over the fleet of an unfinished "egressfleet run"; from now on, only "egressfleet down" deletes it`)
	}
	return f.state.ForgetRuns()
}
