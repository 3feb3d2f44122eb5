package cli

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/cleanup"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/dev"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const devHelp = `Start a Temporal dev server and a worker with the gateway, apply two sample proxies and, on
Linux, a sample pool, and run until Ctrl-C. Instances and state are kept for the next run, which
applies the samples again, except those that you deleted. "make run" calls this command. For a
fleet of your own, use "egressfleet init" and "egressfleet up".

EGRESSFLEET_DEV_DIR sets the state directory (default .dev), and
EGRESSFLEET_{API,GATEWAY,METRICS,TEMPORAL,UI,ECHO}_PORT set the ports. The worker inherits
EGRESSFLEET_SECRETS_DIR and the EGRESSFLEET_{CODEC,GATEWAY,SECRET,LOG}_* variables.`

const devCleanHelp = `Delete the dev directory's instances on every backend it was used with, then its state.
It continues past errors and retries transient ones. While a backend cannot be listed completely,
or an instance cannot be found or deleted, it keeps the state and exits with 1.
"make clean-dev" calls this command.`

func (a *app) devCommand() *cobra.Command {
	var providers, proxies, beside string
	cmd := &cobra.Command{
		Use: "dev", Short: "Run a fleet with sample proxies on this machine", Long: devHelp, Args: onlySubcommands,
		RunE: func(cmd *cobra.Command, _ []string) error {
			settings, err := dev.RunSettings(a.Types, providers, proxies, strings.Fields(beside))
			if err != nil {
				return usageError{err}
			}
			keys, err := env.Keys(os.Getenv)
			if err != nil {
				return usageError{err}
			}
			return dev.Run(cmd.Context(), settings, keys, a.Out)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&providers, "providers", "", "providers file to use instead of the local provider; requires --proxies")
	flags.StringVar(&proxies, "proxies", "", "manifest of proxies and pools to apply instead of the samples")
	flags.StringVar(&beside, "beside", "",
		"backend program to run, with arguments; the state is removed on exit")
	cmd.AddCommand(a.devCleanCommand())
	return cmd
}

func (a *app) devCleanCommand() *cobra.Command {
	var file string
	var forget []string
	cmd := &cobra.Command{
		Use: "clean", Short: "Delete the dev fleet's instances and state", Long: devCleanHelp, Args: exactly(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			port, _ := env.Port(os.Getenv, config.EnvTemporalPort, env.DefaultTemporalPort) // cleaning needs no valid port
			if err := a.checkStoppedTemporal(cmd, port); err != nil {
				return err
			}

			dir, err := statedir.DevPath(os.Getenv)
			if err == nil && file != "" {
				file, err = filepath.Abs(file)
			}
			if err != nil {
				return usageError{err}
			}
			opts := cleanup.CleanOptions{Types: a.Types, Program: a.Program, Dir: dir, Providers: file, Forget: forget}
			return forgetUsage(cmd, cleanup.Clean(cmd.Context(), opts, a.Out))
		},
	}
	cmd.Flags().StringVar(&file, "providers", "", "providers file to use if the recorded ones do not find the instances")
	cmd.Flags().StringArrayVar(&forget, "forget", nil, forgetHelp)
	return cmd
}
