package cli

import (
	"net"
	"os"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/env"
)

// configFlag names the settings file of a worker. It stands for Temporal's address and namespace, the encryption keys
// and the API's address.
const configFlag = "config"

// loadWorkerSettings reads the file of configFlag, if there is one. It does so only once, because that may be a pipe.
func (a *app) loadWorkerSettings() error {
	if a.configFile == "" || a.temporal.Worker != nil {
		return nil
	}
	cfg, err := config.Sources{File: a.configFile, Environ: append(os.Environ(), config.NoProviders)}.Load()
	if err != nil {
		return usagef("--%s: %w", configFlag, err)
	}
	a.temporal.Worker = &cfg
	return nil
}

// useWorkerSettings gives a command that calls the API the worker's address, unless the user has named another.
func (a *app) useWorkerSettings(cmd *cobra.Command) error {
	if rules, _ := flagRulesOf(cmd); !rules.config(cmd).used {
		return nil
	}
	if err := refuseEmpty(cmd, configFlag); err != nil {
		return err
	}
	if err := a.loadWorkerSettings(); err != nil {
		return err
	}
	api := cmd.Flags().Lookup("api")
	prefersTemporal := cmd.Name() == "get" // whose --api is an alternative
	if a.temporal.Worker == nil || api == nil || api.Changed || prefersTemporal {
		return nil
	}
	return api.Value.Set(apiAddressOf(a.temporal.Worker.API))
}

// apiAddressOf returns a value of --api for a worker on this machine.
func apiAddressOf(api config.API) string {
	if api.Host == "" || net.ParseIP(api.Host).IsUnspecified() {
		api.Host = env.Loopback
	}
	if api.TLS.Certificate != "" {
		return "https://" + api.Address()
	}
	return api.Address()
}
