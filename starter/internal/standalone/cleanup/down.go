package cleanup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/base/stopsignal"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// afterWorkerTimeout exceeds the time that "egressfleet up" takes, once its worker has exited, to stop Temporal and
// list what is left.
const afterWorkerTimeout = 110 * time.Second

// DownOptions configures "egressfleet down".
type DownOptions struct {
	Types providertype.Table
	// Settings may have a fault, which must not block the deletion.
	Settings settings.Folder
	Dir      string   // as typed, for the commands that errors suggest; may be empty
	Forget   []string // providers that may stay unverified
}

// Down stops the fleet of the folder in the working directory, deletes its instances on every
// backend that it has used, and then its database. Marks identify the instances, so Down works
// without the database. It also deletes what a killed "doctor --create" has left.
func Down(ctx context.Context, opts DownOptions, out io.Writer) (err error) {
	defer child.CatchSIGPIPE()()
	defer func() { err = disk.Explain(folder.StateDir, err) }()
	fleet := opts
	if fleet.Forget, err = forgetForFleet(opts); err != nil { // a typo must not stop the fleet
		return err
	}
	state, err := stopFleet(ctx, opts.Settings, out, announceStop(out))
	if err != nil {
		return err
	}
	defer state.Close()
	trialsErr := deleteTrials(ctx, opts, out)
	err = deleteFleet(ctx, state, fleet, trialsErr == nil, out)
	if trialsErr == nil {
		return err
	}
	return errors.Join(err, trialsErr)
}

// deleteFleet deletes the fleet's instances, and then its database. trialsDone is false if a recorded test instance may
// be left.
func deleteFleet(ctx context.Context, state *statedir.Dir, opts DownOptions, trialsDone bool, out io.Writer) error {
	c, err := folderCleaner(state, opts, out)
	if err != nil {
		return err
	}
	c.sweepsTrials = trialsDone

	hasProviders := len(c.record.Backends()) > 0 // a folder may have only a list
	if hasProviders {
		c.logf("deleting the instances of %s …", c.installation)
	}
	if err := c.run(ctx); err != nil {
		return err
	}
	if err := state.Clear(statedir.UntilDown); err != nil {
		return err
	}

	deleted := "the database"
	if hasProviders {
		deleted = explain.Plural(len(c.deleted), "instance") + " and the database"
	}
	text := fmt.Sprintf("deleted %s; \"egressfleet up\" starts afresh\n", deleted)
	if verified := c.verified(); trialsDone && len(verified) > 0 {
		text += inventory.NoneLeft(verified) + "\n"
	}
	if opts.Settings.Notify.Heartbeat.IsSet() {
		text += "notify.heartbeat gets no more pings; pause its check, or it will alert you\n"
	}
	_, err = io.WriteString(out, text)
	return err
}

// announceStop returns the beforeStop of stopFleet for Down.
func announceStop(out io.Writer) func(fleetdir.Running) error {
	return func(running fleetdir.Running) error {
		name := `"up"`
		if _, startedByRun := statedir.At(folder.StateDir).BeforeRun(); startedByRun {
			name = `the fleet of "run"`
		}
		_, _ = fmt.Fprintf(out, "stopping %s (process %d) …\n", name, running.PID)
		return nil
	}
}

// stopFleet returns the locked state, after stopping the "egressfleet up" that holds it. It keeps looking for one,
// because that may be starting, or about to write again the files of a state directory that was removed. If beforeStop
// returns an error, the fleet goes on.
func stopFleet(
	ctx context.Context, cfg settings.Folder, out io.Writer, beforeStop func(fleetdir.Running) error,
) (*statedir.Dir, error) {
	workerTimeout := supervisor.WorkerStopTimeout(statedir.At(folder.StateDir), cfg.Gateway.ShutdownGrace)
	ctx, cancel := wait.WithTimeout(ctx, workerTimeout+afterWorkerTimeout)
	defer cancel()

	began := time.Now()
	stopped := false
	announced := false
	for {
		state, err := statedir.OpenFolderAlone()
		if !errors.Is(err, statedir.ErrFolderInUse) && !errors.Is(err, statedir.ErrLocked) {
			return state, err
		}

		running, isFolder, currentErr := fleetdir.Current()
		isRunning := isFolder && currentErr == nil
		switch {
		case stopped:
		case isRunning:
			stopped = true
			if err := beforeStop(running); err != nil {
				return nil, err
			}
			if err := terminate(running.PID); err != nil {
				return nil, fmt.Errorf("process %d: %w; stop it yourself", running.PID, err)
			}
		case !announced:
			announced = true
			_, _ = fmt.Fprintf(out, "waiting, because %v …\n", statedir.ErrFolderInUse)
		}

		if sleep.For(ctx, wait.Delay(began)) != nil {
			return nil, fmt.Errorf(`%w; nothing was deleted; find that process with "lsof .", stop it and try again (%w)`,
				err, context.Cause(ctx))
		}
	}
}

// terminate does not use SIGTERM, which the fleet of "egressfleet run" outlasts.
func terminate(pid int) error {
	if pid <= 0 { // these address groups of processes
		return nil
	}
	if err := syscall.Kill(pid, stopsignal.Stop); !errors.Is(err, syscall.ESRCH) {
		return err
	}
	return nil
}

// folderCleaner prefers the recorded installation to the configured one. If there is a record,
// files that have become invalid do not block the deletion.
func folderCleaner(state *statedir.Dir, opts DownOptions, out io.Writer) (*cleaner, error) {
	record, err := state.LoadRecord(opts.Types)
	if err != nil {
		return nil, err
	}

	recorded := record.Installation != ""
	f := opts.Settings
	if !f.IsLastGood() {
		err = f.Fault
	}
	if err != nil && !recorded {
		return nil, err
	}
	if err == nil {
		err = errors.Join(record.Add(f.ProvidersFile, ""))
	}
	record.Installation = cmp.Or(record.Installation, f.Installation)

	c := newCleaner(state, record, opts.Types, out)
	c.installation = record.Installation
	c.forget = opts.Forget
	c.keys = f.CodecOptions()
	c.command = []string{shellquote.Name, "down"}
	if opts.Dir != "" {
		c.command = append(c.command, shellquote.Path(opts.Dir))
	}

	if err != nil {
		c.logf("using the recorded providers, because the folder's files cannot be loaded: %v", err)
	}
	if err != nil && !recorded { // without a record, only the providers file names the backends
		record.Files = append(record.Files, statedir.ProvidersCopy{Path: f.ProvidersFile})
	}
	return c, nil
}
