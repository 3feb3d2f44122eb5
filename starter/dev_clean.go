package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
)

// cleanLimit is for deleting every instance.
const cleanLimit = 10 * time.Minute

func (a *app) devCleanCommand() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use: "clean", Short: "Remove the instances and the state of dev", Args: exactly(0),
		Long: "clean deletes this dev directory's instances on every backend it was used with, and then its state.\n" +
			"It keeps the state if a backend cannot be listed completely or a proxy's instance is not found.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			settings, err := devSettingsFrom(os.Getenv)
			if err == nil && file != "" {
				settings.providers, err = filepath.Abs(file)
			}
			if err != nil {
				return usageError{err}
			}
			return a.devClean(cmd.Context(), settings)
		},
	}
	cmd.Flags().StringVar(&file, "providers", "", "providers file to use if the recorded ones do not find the instances")
	return cmd
}

// devClean removes the instances through their provider, and then the state. Where
// nothing is, there is nothing to do.
func (a *app) devClean(ctx context.Context, s devSettings) error {
	if err := refuseForeign(s.dir); err != nil {
		return err
	}
	home, err := lockHome(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return a.print("nothing to clean: there is no " + s.dir + "\n")
	}
	if err != nil {
		return err
	}
	defer home.close()
	ctx, cancel := context.WithTimeout(ctx, cleanLimit)
	defer cancel()
	var c devCleaner
	err = c.deleteInstances(ctx, s, home)
	slices.Sort(c.notes)
	notes := strings.Join(slices.Compact(c.notes), "")
	if err != nil {
		return fmt.Errorf("%w\n%sthe state in %s stays; try again, if needed with --providers FILE from the directory "+
			"that dev ran in, or delete the instances and then the state yourself", err, notes, s.dir)
	}
	left, err := home.remove()
	if err != nil {
		return err
	}
	text := notes + fmt.Sprintf("removed %d instances and the state in %s\n", c.deleted, s.dir)
	if left {
		text += "the directory stays: it holds files that no run has made\n"
	}
	return a.print(text)
}

// deleteInstances deletes the instances of the directory's own provider, and then those on
// every other backend that it was used with.
func (c *devCleaner) deleteInstances(ctx context.Context, s devSettings, home *devHome) (err error) {
	if c.record, err = home.loadRecord(); err != nil {
		return err
	}
	// Save first: devProviders overwrites the file that a missing record is inferred from.
	if err := errors.Join(c.record.addFlag(s.providers), home.saveRecord(c.record)); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, home.saveRecord(c.record)) }()
	c.override, s.providers = s.providers != "", ""
	if home.has(instancesDir) {
		set, err := devProviders(ctx, s, home)
		if err != nil {
			return err
		}
		if err := c.deleteSet(ctx, set); err != nil {
			return err
		}
	}
	if len(c.record.Files) == 0 && !c.record.Partial {
		return nil
	}
	return withDatabase(ctx, s, home, func(database devDatabase) error { return c.deleteRecorded(ctx, database) })
}

// devProviders builds the providers of a run from the file that the run wrote, anew
// where a run was cut off before it did.
func devProviders(ctx context.Context, s devSettings, home *devHome) (*registry.Set, error) {
	if err := s.writeConfig(home); err != nil {
		return nil, err
	}
	entries, err := registry.LoadFile(home.path(providersFile))
	if err != nil {
		return nil, err
	}
	return registry.Build(ctx, registry.Options{
		Installation: devInstallation, Entries: entries, Factories: all.Factories(),
	})
}
