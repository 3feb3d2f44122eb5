package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
)

// cleanLimit is for deleting every instance.
const cleanLimit = 10 * time.Minute

// devClean removes the instances through their provider, and then the state. Where
// nothing is, there is nothing to do.
func Clean(ctx context.Context, s Settings, out io.Writer) error {
	if err := refuseForeign(s.dir); err != nil {
		return err
	}
	home, err := lockHome(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = io.WriteString(out, "nothing to clean: there is no "+s.dir+"\n")
		return err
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
	_, err = io.WriteString(out, text)
	return err
}

// deleteInstances deletes the instances of the directory's own provider, and then those on
// every other backend that it was used with.
func (c *devCleaner) deleteInstances(ctx context.Context, s Settings, home *devHome) (err error) {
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
func devProviders(ctx context.Context, s Settings, home *devHome) (*registry.Set, error) {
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
