package worker

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
	"github.com/egressfleet/egressfleet/worker/internal/gatewayrole"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/temporalrole"
)

func newCheckCommand(factories []registry.Factory) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use: "check", Short: "Exit 0 if the settings and their files are valid, and 2 otherwise",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return slip(cmd, errors.New("check takes no arguments; name the settings with --config FILE"))
			}
			return nil
		},
		Long: "Check exits with 0 if the settings and their files are valid, and with 2 otherwise. It uses no network.\n" +
			`In a fleet folder, "egressfleet doctor" also tests the credentials, permissions and quotas at each provider.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := config.Load(cmd.Flags(), file)
			if err != nil {
				return lifecycle.Usage(err)
			}

			var faults []error
			for _, err := range checkFiles(cmd.Context(), cfg, factories) {
				if isOutOfReach(err) {
					cmd.PrintErrln("warning: not checked:", err)
				} else if err != nil {
					faults = append(faults, err)
				}
			}
			if len(faults) > 0 {
				return lifecycle.Usage(errors.Join(faults...))
			}
			if err := gatewayrole.CheckBudgets(cfg); err != nil && !isOutOfReach(err) {
				return lifecycle.Usage(err)
			}

			for _, warning := range cfg.Warnings {
				cmd.PrintErrln("warning:", warning)
			}
			return nil
		},
	}

	cmd.Flags().StringVar(&file, "config", "", "configuration file, in YAML")
	config.AddFlags(cmd.Flags())
	return cmd
}

// isOutOfReach reports whether a file is missing or may not be read. That is no fault, because settings are often
// checked on a machine that lacks their secrets.
func isOutOfReach(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
}

// checkFiles reads the files that cfg's roles need for their first start. A result is nil for a file that is valid.
func checkFiles(ctx context.Context, cfg config.Config, factories []registry.Factory) []error {
	results := []error{checkCodec(cfg)}
	if cfg.Temporal.APIKeyFile != "" && !cfg.Standalone() {
		_, err := cfg.Temporal.Server(nil, slog.New(slog.DiscardHandler))
		results = append(results, err)
	}
	if cfg.HasRole(config.RoleWorker) {
		results = append(results, checkProviders(ctx, cfg, factories)...)
	}
	if cfg.HasRole(config.RoleWorker) || cfg.HasRole(config.RoleGateway) {
		_, err := temporalrole.ParseTargets(cfg.Health)
		results = append(results, err)
	}
	hasClients := cfg.HasRole(config.RoleAPI) || cfg.HasRole(config.RoleGateway)
	if hasClients && cfg.API.TokensFile != "" {
		_, err := access.Open(cfg.API.TokensFile, nil, nil)
		results = append(results, err)
	}
	if cfg.HasRole(config.RoleAPI) {
		results = append(results, followed.CheckTLS(cfg.API.TLS, "api.tls"))
	}
	if cfg.HasRole(config.RoleGateway) {
		results = append(results, gatewayrole.CheckFiles(cfg)...)
	}
	return results
}

// checkProviders builds the providers as a start does. Their constructors contact no backend.
func checkProviders(ctx context.Context, cfg config.Config, factories []registry.Factory) (results []error) {
	discard := slog.New(slog.DiscardHandler)
	live := registry.NewLive(registry.LiveOptions{
		File: cfg.ProvidersFile, Logger: discard,
		Options: registry.Options{Installation: cfg.Installation, Factories: factories},
	})
	if err := live.Load(providers.WithLogger(ctx, discard)); err != nil {
		return []error{err}
	}

	// A constructor accepts a credentials file that is missing, so say that it was not checked.
	for _, name := range live.Names() {
		p, release, _ := live.Lookup(name)
		if credentialed, ok := providers.As[providers.Credentialed](p); ok {
			for _, path := range credentialed.CredentialFiles() {
				if _, err := os.Stat(path); isOutOfReach(err) {
					results = append(results, err)
				}
			}
		}
		release()
	}
	return append(results, live.Close())
}

func checkCodec(cfg config.Config) error {
	keys, err := codec.Open(codec.Options{Dir: cfg.Codec.Keys, Current: cfg.Codec.Current})
	if err != nil {
		return err
	}
	if cfg.HasRole(config.RoleAPI) && cfg.Codec.TokensFile != "" {
		_, err = keys.Endpoint(codec.EndpointOptions{TokensFile: cfg.Codec.TokensFile, Origins: cfg.Codec.Origins})
	}
	return err
}
