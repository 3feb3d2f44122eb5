package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"

	"github.com/spf13/cobra"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

const applyHelp = `Create or update proxies from YAML or JSON documents, including the output of "get".

From a directory, apply reads the .yaml, .yml and .json files in name order, skipping
hidden ones. It validates all files first, and applies nothing if a proxy is invalid or
defined twice. Diffs show user data only as a digest.`

type applyOptions struct {
	files             []string
	recursive, dryRun bool
}

func (a *app) applyCommand() *cobra.Command {
	var o applyOptions
	cmd := &cobra.Command{
		Use: "apply -f FILE", Short: "Create or update proxies from files", Long: applyHelp,
		Example: "  starter apply -f docs/samples/proxies.yaml\n  starter apply -f proxies/ -R --dry-run\n" +
			"  starter apply -n crawl -f - < proxies.json",
		Args: exactly(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(o.files) == 0 {
				return usagef("%s: -f FILE is required", cmd.CommandPath())
			}
			proxies, err := a.readFiles(o, cmd.Flags().Changed("namespace"))
			if err != nil {
				return err
			}
			return a.withFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
				if o.dryRun {
					return a.dryRun(ctx, f, proxies)
				}
				return a.apply(ctx, f, proxies)
			})
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVarP(&o.files, "filename", "f", nil,
		"YAML or JSON file, directory, or - for stdin; repeatable")
	flags.BoolVarP(&o.recursive, "recursive", "R", false, "include subdirectories")
	flags.BoolVar(&o.dryRun, "dry-run", false, "print a diff and change nothing")
	return cmd
}

// apply continues after an error, so that one bad proxy does not block the others.
func (a *app) apply(ctx context.Context, f Fleet, proxies []v1.Proxy) error {
	var applied []v1.Proxy
	var errs []error
	for i, p := range proxies {
		name := p.Metadata.Namespace + "/" + p.Metadata.Name
		a.setProgress("applying %s, %d of %d", name, i+1, len(proxies))
		before := a.getOrZero(ctx, f, p.Metadata)
		got, created, err := a.applyOne(ctx, f, p)
		if err != nil {
			errs = append(errs, fmt.Errorf("apply %s: %w", name, err))
			continue
		}
		applied = append(applied, got)
		if a.isTableOutput() {
			errs = append(errs, a.print(name+" "+applyOutcome(before, got, created)+"\n"))
		}
	}
	if !a.isTableOutput() {
		errs = append(errs, a.printProxies(applied))
	}
	return errors.Join(errs...)
}

// applyOne sets a request ID, which makes retries idempotent.
func (a *app) applyOne(ctx context.Context, f Fleet, p v1.Proxy) (v1.Proxy, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return f.Apply(ctx, p, fleet.Request{ID: rand.Text()})
}

// getOrZero returns the current proxy, or the zero value if it cannot be read.
func (a *app) getOrZero(ctx context.Context, f Fleet, m v1.Metadata) v1.Proxy {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	p, err := f.Get(ctx, m.Namespace, m.Name)
	if err != nil {
		return v1.Proxy{}
	}
	return p
}

// applyOutcome describes the effect of an apply. It compares labels too, because runs before
// version 9 do not count label edits in the generation.
func applyOutcome(before, after v1.Proxy, created bool) string {
	switch {
	case created:
		return "created"
	case before.Metadata.UID == after.Metadata.UID && before.Metadata.Generation == after.Metadata.Generation &&
		maps.Equal(before.Metadata.Labels, after.Metadata.Labels):
		return "unchanged"
	default:
		return "applied"
	}
}
