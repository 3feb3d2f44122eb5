package worker

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"go.temporal.io/sdk/worker"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/worker/internal/fleetreplay"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/workflows"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func newReplayCommand() *cobra.Command {
	var file, histories string
	cmd := &cobra.Command{
		Use: "replay", Short: "Exit 0 if this build can continue the open workflows of a running fleet",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return slip(cmd, errors.New("replay takes no arguments; name the settings with --config FILE"))
			}
			return nil
		},
		Long: "Replay runs the history of every open workflow through the code of this build, and changes nothing.\n" +
			"Before an upgrade, run the new build's replay in the fleet folder, or with the settings of the workers.\n" +
			"With --histories, it replays exported histories instead, and needs no Temporal.\n" +
			"It exits with 0 if all workflows replay, with 1 if one does not, and with 2 if it could not tell.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if cmd.Flags().Changed("histories") {
				err = replayFiles(cmd, file, histories)
			} else {
				err = replayFleet(cmd, file)
			}
			if err == nil || errors.Is(err, fleetreplay.ErrIncompatible) {
				return err
			}
			return lifecycle.Usage(err) // for its exit code
		},
	}

	cmd.Flags().StringVar(&file, "config", "", "configuration file, in YAML; in a fleet folder, the default is its own")
	cmd.Flags().StringVar(&histories, "histories", "", "directory of histories that were exported as JSON")
	config.AddFlags(cmd.Flags())
	return cmd
}

func replayFleet(cmd *cobra.Command, file string) error {
	target, err := fleetreplay.FindTarget(cmd.Flags(), file)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintln(plaintext.Writer{W: cmd.OutOrStdout()}, "replaying", target)

	temporal, err := target.Dial(cmd.Context())
	if err != nil {
		return err
	}
	defer temporal.Close()

	options := replayOptions(cmd, target)
	options.Temporal = temporal
	return fleetreplay.Run(cmd.Context(), options)
}

func replayFiles(cmd *cobra.Command, file, dir string) error {
	target, err := fleetreplay.FindSettings(cmd.Flags(), file)
	if err != nil {
		return err
	}
	return fleetreplay.RunFiles(cmd.Context(), replayOptions(cmd, target), dir)
}

func replayOptions(cmd *cobra.Command, target fleetreplay.Target) fleetreplay.Options {
	timing := proxy.DefaultTiming().WithSteadyPoll(target.Config.SteadyPoll)
	return fleetreplay.Options{
		Installation: target.Config.Installation,
		Keys:         target.Keys,
		Register:     func(r worker.WorkflowRegistry) { workflows.Register(r, timing) },
		Out:          cmd.OutOrStdout(),
		Progress:     cmd.ErrOrStderr(),
	}
}
