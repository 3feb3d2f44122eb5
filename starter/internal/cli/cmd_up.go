package cli

import (
	"errors"
	"net/netip"
	"os"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/runner"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/cleanup"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/up"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

const upHelp = `Run the folder that "egressfleet init" wrote until Ctrl-C: an embedded Temporal server, the worker,
the API and the gateway. Other commands use this fleet when they run in the folder or below it.

up applies the objects in pool.yaml that have changed since it last started. On exit the instances
keep running, and up lists them with their cost; "egressfleet down" deletes them.

At the start, and then at least every two minutes, up compares every backend that the folder has
used with the database. It takes back the unknown members of a Pool, deletes what a killed
"egressfleet doctor --create" has left, and names any other instance that no proxy uses.

Once it has started, up restarts a Temporal or a worker that exits or gets stuck. Edits of the site
rules, the CA and the gateway's limits apply within seconds; "egressfleet restart" applies others.`

const restartHelp = `Make the running "egressfleet up" use the current egressfleet.yaml, and the worker and
Temporal that are installed with this command. The ports stay open: a new worker takes the new
connections, while the old one finishes its own. Sticky ids, bans, pauses and statistics carry over.

If the new worker does not start, the old one stays, and restart exits with 1. It does not apply
pool.yaml; use "egressfleet apply" for that.`

const downHelp = `Stop "egressfleet up" if it is running, delete the folder's instances on every backend that it has
used, and then delete its database. Your files stay. On a terminal, down asks first. It also deletes
what a killed "egressfleet doctor --create" has left.

down continues past errors and retries transient ones. While a backend is unverified, because it
cannot be listed completely or an instance is left on it, down keeps the database and its records
and exits with 1. That includes a provider that you have removed or changed.`

const forgetHelp = "finish even if this provider stays unverified, and lose track of its instances; repeatable"

func (a *app) upCommand() *cobra.Command {
	var isHost bool
	cmd := &cobra.Command{
		Use: "up [DIR]", Short: "Run a fleet folder on this machine", Long: upHelp,
		Args: between(0, 1), SuggestFor: []string{"start", "serve"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := a.enter(cmd, folderArg(args)); err != nil {
				return err
			}
			if isHost {
				return runner.Host(cmd.Context(), a.Types, a.rawOut, a.Err)
			}
			return up.Run(cmd.Context(), a.Types, a.Out)
		},
	}
	cmd.Flags().BoolVar(&isHost, runner.HostFlag, false, `only for "egressfleet run"`)
	cmd.Flags().Lookup(runner.HostFlag).Hidden = true
	return cmd
}

func (a *app) restartCommand() *cobra.Command {
	return &cobra.Command{
		Use: "restart [DIR]", Short: "Apply new settings or a new release without losing a request", Long: restartHelp,
		Args: between(0, 1), SuggestFor: []string{"reload"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.enterFolder(cmd, folderArg(args)); err != nil {
				return err
			}
			return up.Restart(cmd.Context(), a.Out)
		},
	}
}

func (a *app) downCommand() *cobra.Command {
	var yes bool
	opts := cleanup.DownOptions{Types: a.Types}
	cmd := &cobra.Command{
		Use: "down [DIR]", Short: "Delete all instances of a fleet folder", Long: downHelp,
		Args: between(0, 1), SuggestFor: []string{"shutdown", "destroy"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.enterFolder(cmd, folderArg(args)); err != nil {
				return err
			}
			if in, ok := a.In.(*os.File); ok && terminal.Is(in) && !yes {
				here, _ := os.Getwd()
				if !a.confirm(cmd.Context(), "Delete all pools, proxies and instances of "+here+"?") {
					return errors.New("down: nothing was deleted")
				}
			}
			if len(args) > 0 {
				opts.Dir = args[0]
			}
			opts.Settings = settings.InForce()
			return forgetUsage(cmd, cleanup.Down(cmd.Context(), opts, a.Out))
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	cmd.Flags().StringArrayVar(&opts.Forget, "forget", nil, forgetHelp)
	return cmd
}

// enter enters the fleet folder on which cmd acts, and returns the path by which the user can reach it. It names a
// folder above the working directory, because the paths that commands print are relative to that.
func (a *app) enter(cmd *cobra.Command, dir string) (string, error) {
	before, _ := folder.RealPath(".")
	if err := folder.Enter(dir); err != nil {
		return "", usagef("%s: %w", cmd.CommandPath(), err)
	}
	if entered, _ := folder.RealPath("."); dir == "." && entered != before {
		a.warn("using the fleet folder %s", entered)
		return entered, nil
	}
	return dir, nil
}

// enterFolder is like enter, but also fails if the shared flags name another fleet.
func (a *app) enterFolder(cmd *cobra.Command, dir string) error {
	if _, err := a.enter(cmd, dir); err != nil {
		return err
	}
	if a.temporal == (Temporal{}) {
		return nil
	}
	running, _, _ := fleetdir.Current() // empty if the fleet is stopped
	if address, err := netip.ParseAddrPort(running.Temporal); err == nil {
		return a.checkOwnTemporal(cmd, int(address.Port()))
	}
	return a.checkStoppedTemporal(cmd, settings.InForce().Temporal.Port)
}

// forgetUsage turns an unknown name in --forget into a usage error.
func forgetUsage(cmd *cobra.Command, err error) error {
	if errors.Is(err, cleanup.ErrUnknownProvider) {
		return usagef("%s: %w", cmd.CommandPath(), err)
	}
	return err
}
