package up

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/control"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// Restart makes the "egressfleet up" of the folder in the working directory use the current settings, and the programs
// that are installed with this CLI. It returns when the new worker is ready.
func Restart(ctx context.Context, out io.Writer) error {
	running, wasStarted, err := fleetdir.Current()
	if err != nil {
		return err
	}
	if !wasStarted {
		return fleetdir.ErrNotRunning
	}
	if running.Version == "" {
		return errors.New(`the running "up" is of release 0.3.0 or earlier; stop it and start it again`)
	}
	request := control.Restart{Version: telemetry.Version()}
	if request.Worker, err = companion.Worker(); err != nil {
		return err
	}
	if request.Temporal, err = companion.Temporal(ctx); err != nil {
		return err
	}
	database := filepath.Join(folder.StateDir, statedir.DatabaseFile)
	server, err := companion.ServerFor(ctx, request.Temporal, database)
	if err != nil {
		return err
	}
	if server.FollowsOldRelease() {
		return fmt.Errorf(`the running "up" is too old to migrate the database for Temporal server %s; `+
			"stop it and start it again", server.Version())
	}
	if err := request.Send(ctx, out); err != nil {
		return err
	}
	if !running.GuardsTemporal {
		_, _ = fmt.Fprintln(out, `warning: the running "up" is of release 0.9.0 or earlier, so its Temporal `+
			"still admits every user of this machine; stop it and start it again")
	}
	return nil
}

// restart is a control.Handler.
func (f *Fleet) restart(ctx context.Context, request control.Restart, tellCaller func(string)) error {
	old := f.current.Load()
	say := func(line string) {
		f.logf("%s", line)
		tellCaller(line)
	}
	say("restarting …")
	next, awaitReady, err := f.switchProcesses(ctx, request, say)
	if ctx.Err() != nil {
		return control.ErrStopping
	}
	if err != nil {
		outcome := "the fleet runs as before"
		if errors.Is(err, supervisor.ErrTemporalDown) {
			outcome = "the old worker goes on serving"
		}
		err = fmt.Errorf("the restart failed, and %s: %w", outcome, err)
		f.logf("warning: %v", err)
		return err
	}

	f.current.Store(next)
	next.temporal.WebUI.AdmitTokens(next.folder.API.TokensFile)
	if err := f.state.CarryUsage(next.folder.Gateway.StateDir); err != nil {
		say(fmt.Sprintf("warning: %v", err))
	}
	if next.running() != old.running() {
		if err := f.publish(); err != nil {
			say(fmt.Sprintf("warning: other commands will not find this fleet: %v", err))
		}
	}
	ctx, cancel := wait.WithTimeout(ctx, child.StartTimeout)
	defer cancel()
	if err := awaitReady(ctx); err != nil {
		return fmt.Errorf("the new worker has taken over, but is not ready: %w", err)
	}
	say("restarted; the gateway is at " + next.ports.Gateway.URL())
	if own := telemetry.Version(); request.Version != own {
		say(fmt.Sprintf("the worker is now %s; the supervising \"up\" stays %s until its next start", request.Version, own))
	}
	return nil
}

// switchProcesses returns the new settings, once a worker with them has taken over.
func (f *Fleet) switchProcesses(
	ctx context.Context, request control.Restart, say func(string),
) (_ *snapshot, awaitReady func(context.Context) error, _ error) {
	next, err := f.current.Load().reload(ctx, request)
	if err != nil {
		return nil, nil, err
	}
	if err := f.record.Update(next.folder); err != nil {
		return nil, nil, err
	}
	f.followProviders(next.folder)
	awaitReady, err = f.processes.Replace(ctx, next.supervisorConfig(), say)
	return next, awaitReady, err
}
