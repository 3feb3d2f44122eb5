package cli

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/activities/secrets"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

// completeClone is init for a folder that exists.
func (a *app) completeClone(cmd *cobra.Command, dir string) error {
	for _, name := range []string{"agent", "max-instances", "health-target"} {
		if cmd.Flags().Changed(name) {
			return usagef("%s: --%s is only for a new folder; edit this one's files instead", cmd.CommandPath(), name)
		}
	}
	if err := folder.Enter(dir); err != nil {
		return err
	}

	cfg, err := settings.LoadFolder(os.Environ())
	if err != nil {
		return err
	}
	objects, err := settings.LoadPoolFile()
	if err != nil {
		return err
	}
	providers, err := registry.LoadFile(cfg.ProvidersFile)
	if err != nil {
		return err
	}
	clone := folder.Clone{
		Secrets: &secrets.Store{Dir: cfg.SecretsDir, Getenv: os.Getenv}, Objects: objects,
		Types: map[string]string{}, TokensFile: cfg.API.TokensFile,
	}
	for _, p := range providers {
		clone.Types[p.Name] = p.Type
	}

	files, err := clone.Complete()
	if err != nil {
		return fmt.Errorf("init: %w", err)
	}
	return a.print(cloneText(cfg.Installation, files))
}

func cloneText(installation string, files []folder.File) string {
	const next = `"egressfleet doctor" names what only you can restore, such as a cloud's token or a proxy list.` + "\n"
	if len(files) == 0 {
		return "The fleet " + installation + " has all the secrets that init can make.\n" + next
	}

	var b strings.Builder
	fmt.Fprintf(&b, "Made the missing secrets of the fleet %s:\n", installation)
	for _, f := range files {
		fmt.Fprintf(&b, "  %-25s %s\n", f.Path, f.Purpose)
	}
	fmt.Fprintf(&b, "\nAll copies of this folder are one fleet, and \"egressfleet down\" in any deletes its instances.\n"+
		"To use this copy beside another, first change installation in %s.\n\n", folder.SettingsFile)
	return b.String() + next
}
