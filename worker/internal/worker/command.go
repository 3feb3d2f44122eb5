package worker

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// RunFunc is the signature of Run, which tests replace.
type RunFunc func(ctx context.Context, cfg config.Config, opts Options) error

// NewCommand returns the worker's root command.
func NewCommand(run RunFunc, factories ...registry.Factory) *cobra.Command {
	var file string
	root := &cobra.Command{
		Use:   "egressfleet-worker",
		Short: "Run the fleet's workflows and activities, and serve its API and gateway",
		Long: "egressfleet-worker runs workflows and activities (role worker), serves the API (role api),\n" +
			"and offers the whole fleet at one proxy URL (role gateway).\n" +
			"Flags override EGRESSFLEET_* variables, which override the configuration file.\n" +
			"TEMPORAL_ADDRESS, TEMPORAL_NAMESPACE, TEMPORAL_API_KEY and TEMPORAL_TLS_* configure the Temporal client.",
		Version: telemetry.Version(), SilenceUsage: true, SilenceErrors: true,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return lifecycle.Usage(fmt.Errorf("unknown command %q for %s; see %s --help", args[0], cmd.Name(), cmd.Name()))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			supervisor, err := supervision.Inherit()
			if err != nil {
				return err
			}

			opts := Options{
				Log:        cmd.ErrOrStderr(),
				Sources:    config.Sources{File: file, Environ: os.Environ(), Flags: cmd.Flags()},
				Supervisor: supervisor,
				Factories:  factories,
			}
			err = loadAndRun(cmd.Context(), run, opts)
			if err != nil && supervisor != nil {
				supervisor.Send(supervision.Message{Kind: supervision.Failed, Text: err.Error()})
			}
			return err
		},
	}

	root.Flags().StringVar(&file, "config", "", "configuration file, in YAML")
	root.Flags().Bool("version", false, "print the version") // cobra's own would also take -v
	config.AddFlags(root.Flags())
	root.SetFlagErrorFunc(slip)
	printUsage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		config.PlainBooleans(cmd.Flags())
		return printUsage(cmd)
	})
	root.CompletionOptions.DisableDefaultCmd = true
	root.AddCommand(
		newVersionCommand(), newConfigCommand(), newCheckCommand(factories), newReadyCommand(), newReplayCommand(),
	)
	return root
}

// slip adds the usage to the error of a wrong command line.
func slip(cmd *cobra.Command, err error) error {
	return lifecycle.Usage(fmt.Errorf("%w\nUsage: %s\nSee %s --help", err, cmd.UseLine(), cmd.CommandPath()))
}

func newVersionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), telemetry.Version())
			return err
		},
	}
}

func newConfigCommand() *cobra.Command {
	return &cobra.Command{
		Use: "config", Short: "Print every setting with its variable, flag and default", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return config.WriteReference(cmd.OutOrStdout()) },
	}
}
