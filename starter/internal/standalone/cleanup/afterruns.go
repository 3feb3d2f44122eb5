package cleanup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/backend/trial"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const listTimeout = 30 * time.Second

var errTakenOver = errors.New(`"egressfleet up" has taken the fleet over`)

// AfterRuns stops the fleet that "egressfleet run" has started in the working directory, and leaves the folder with
// what it had before. It does nothing to any other fleet. After an error it can be repeated, and so can Down.
//
// Unlike Down, it can do without the answer of a provider that the runs have never asked for an instance. Only the
// flags in the state directory show that. If that directory was removed during the run, every provider must answer.
func AfterRuns(ctx context.Context, opts DownOptions, out io.Writer) (err error) {
	defer func() { err = disk.Explain(folder.StateDir, err) }()
	// "up" removes the mark before it can be found running, and "down" before it unlocks the folder. So the mark is read
	// again after each of those two steps.
	checkMark := func(fleetdir.Running) error {
		if _, startedByRun := statedir.At(folder.StateDir).BeforeRun(); !startedByRun {
			return errTakenOver
		}
		return nil
	}
	if _, startedByRun := statedir.At(folder.StateDir).BeforeRun(); !startedByRun {
		return nil
	}
	state, err := stopFleet(ctx, opts.Settings, out, checkMark)
	if errors.Is(err, errTakenOver) {
		return nil
	}
	if err != nil {
		return stillBilled(err)
	}
	defer state.Close()
	before, startedByRun := state.BeforeRun()
	if !startedByRun {
		return nil
	}
	if before == statedir.HadInstances {
		reportInstances(ctx, state, opts, out)
		return state.ForgetRuns()
	}

	c, err := folderCleaner(state, opts, out)
	if err != nil {
		return stillBilled(err)
	}
	c.sparesUnknown = true
	c.flags = state.ProviderFlags()
	c.hadDatabase = before == statedir.HadDatabase
	c.isDatabaseOfRuns = before == statedir.HadNothing
	hasProviders := len(c.record.Backends()) > 0 // a folder may have only a list
	if hasProviders {
		c.logf("deleting the instances of %s …", c.installation)
	}
	if err := c.run(ctx); err != nil {
		return err
	}
	if len(c.verified()) > 0 {
		left := inventory.NoneLeft(c.verified())
		if trial.AnyRecorded() {
			left += `, except for the test instance of "doctor --create"`
		}
		c.logf("deleted %s; %s", explain.Plural(len(c.deleted), "instance"), left)
	}
	if before == statedir.HadDatabase {
		return state.FinishRuns()
	}
	return state.Clear(statedir.WithFleet)
}

// stillBilled is for an error that comes before any instance is deleted. Its own text may name only a file.
func stillBilled(err error) error {
	return fmt.Errorf("instances may still be running and billed: %w", err)
}

// reportInstances says what a fleet that has stopped again still has.
func reportInstances(ctx context.Context, state *statedir.Dir, opts DownOptions, out io.Writer) {
	listCtx, cancel := context.WithTimeout(upkeep.Stopped(ctx), listTimeout)
	defer cancel()
	listing, err := inventory.OfFolder(listCtx, state, opts.Types)
	if err != nil {
		_, _ = fmt.Fprintf(out, "stopped; its instances may still be running and billed: %v\n", err)
		return
	}
	// Temporal takes seconds to start, which is worth it only before saying that nothing is left.
	if len(listing.Resources) == 0 && len(listing.Backends) > 0 && listing.Err() == nil {
		listing = withUnlisted(ctx, listing, state, opts)
	}
	_, _ = fmt.Fprintln(out, "this fleet was there before the run, so it keeps its instances")
	_, _ = io.WriteString(out, listing.AfterStop())
}

// withUnlisted completes a listing with the instances that only the database knows.
func withUnlisted(ctx context.Context, l inventory.Listing, state *statedir.Dir, opts DownOptions) inventory.Listing {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	database, stop, err := openDatabase(ctx, state, opts.Settings.CodecOptions())
	defer stop()
	if err != nil {
		l.ProxiesErr = err
		return l
	}
	proxies, err := database.List(ctx, "")
	l.ProxiesErr = err
	return inventory.Query{Types: opts.Types, Installation: opts.Settings.Installation}.WithUnlisted(ctx, l, proxies)
}
