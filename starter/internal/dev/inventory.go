package dev

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/terminal"
)

const listTimeout = 30 * time.Second

// resource is an instance, or a leftover such as a disk.
type resource struct {
	providers.Instance
	provider string
	local    bool
}

// inventory asks the backends for the installation's resources, so it needs neither Temporal nor
// a worker. With an error it returns those that it could list.
func (f folderConfig) inventory(ctx context.Context) (found []resource, _ error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	entries, err := registry.LoadFile(f.ProvidersFile)
	if err != nil {
		return nil, err
	}
	set, err := registry.Build(ctx, registry.Options{
		Installation: f.Installation, Entries: entries, Factories: all.Factories(),
	})
	if err != nil {
		return nil, err
	}
	defer func() { _ = set.Close() }()
	var errs []error
	for _, e := range entries {
		p, _ := set.Lookup(e.Name)
		listed, missing, err := listResources(ctx, p)
		if err == nil {
			err = missing.err()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("provider %q cannot be listed: %w", e.Name, err))
		}
		for _, i := range listed {
			found = append(found, resource{i, e.Name, e.Type == local.Type})
		}
	}
	return found, errors.Join(errs...)
}

// gaps is what a listing does not cover.
type gaps struct {
	unread  []string // locations or IDs
	pending []string // creates whose outcome is not known yet
}

// err returns nil if the listing is complete.
func (g gaps) err() error {
	switch {
	case len(g.unread) > 0:
		return errors.New("cannot read " + strings.Join(g.unread, ", "))
	case len(g.pending) > 0:
		return errors.New("these creates have not finished: " + strings.Join(g.pending, ", "))
	default:
		return nil
	}
}

// listResources returns instances and leftovers such as disks.
func listResources(ctx context.Context, p providers.Provider) (listed []providers.Instance, _ gaps, _ error) {
	full, ok := providers.As[providers.Inventorier](p)
	if !ok {
		instances, err := p.ListByTag(ctx)
		return instances, gaps{}, err
	}
	inventory, err := full.Inventory(ctx)
	listed = inventory.Instances
	for _, l := range inventory.Leftovers {
		listed = append(listed, providers.Instance{ID: l.ID, UID: l.UID, Owner: l.Owner})
	}
	isPending := func(entry string) bool { return slices.Contains(inventory.Pending, entry) }
	return listed, gaps{slices.DeleteFunc(slices.Clone(inventory.Omitted), isPending), inventory.Pending}, err
}

// resourceTable returns one indented line per resource.
func resourceTable(resources []resource) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, r := range resources {
		_, _ = fmt.Fprintf(w, "  %s\t%s\t%s\t%s\n", r.provider, terminal.Clean(r.ID), terminal.Clean(r.Owner), r.IP)
	}
	_ = w.Flush() // writes to a strings.Builder do not fail
	return b.String()
}

// leftMessage tells a user who has stopped the fleet what still exists.
func leftMessage(command string, resources []resource, listErr error) string {
	text := "stopped; no instance is left\n"
	if len(resources) > 0 || listErr != nil {
		text = "stopped\n"
	}
	if len(resources) > 0 {
		billed := ""
		for _, r := range resources {
			if !r.local {
				billed = ", and billed if they are in a cloud"
			}
		}
		text += fmt.Sprintf("These instances are still running%s:\n%s", billed, resourceTable(resources))
	}
	if listErr != nil {
		text += fmt.Sprintf("Instances may still be running and billed: %v\n", listErr)
	}
	if len(resources) > 0 || listErr != nil {
		text += fmt.Sprintf("\"%s up\" manages them again, and \"%[1]s down\" deletes them.\n", command)
	}
	return text
}
