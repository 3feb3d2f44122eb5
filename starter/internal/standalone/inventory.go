package standalone

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/teardown"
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
		listed, missing, err := teardown.ListResources(ctx, p)
		if err == nil {
			err = missing.Err()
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
