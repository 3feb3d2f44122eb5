package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/plancost"
)

const applyHelp = `Create or update proxies and pools from YAML or JSON documents, including the output of "get".
A pool has "kind: Pool"; any other document is a proxy.

From a directory, apply reads the .yaml, .yml and .json files in name order, skipping
hidden ones. It validates all files first, and applies nothing if a document is invalid or
defined twice. Diffs show user data only as a digest.

A file in a fleet folder is applied to that folder's fleet. To apply it to another, run apply in the
other's folder with "-f - < FILE".

Apply warns about a provider that is not configured, fields that the provider ignores, and a VM
without cloudInit. It prints a change of cost, and warns if maxInstances leaves no room to rotate.
It takes the providers from the last provider check. If that lacks one, it runs a check and waits at
most a second for it. In a fleet folder, prices and ceilings come from the providers file. Warnings
do not change the exit code.

--wait waits until every proxy is running and every pool is ready. It exits with 1 as soon
as a proxy is Blocked or a pool is Stalled. Unless --timeout is given, it adds the time that a
rollout spends on spec.rollout.minReady.`

type applyOptions struct {
	fileOptions
	dryRun bool
	waitOptions
}

func (a *app) applyCommand() *cobra.Command {
	var o applyOptions
	cmd := &cobra.Command{
		Use: "apply -f FILE", Short: "Create or update proxies and pools from files", Long: applyHelp,
		Example: "  egressfleet apply -f pool.yaml --wait\n  egressfleet apply -f proxies/ -R --dry-run\n" +
			"  egressfleet apply -n crawl -f - < proxies.json",
		Args: exactly(0), Annotations: printsNames(), SuggestFor: []string{"create", "add", "edit", "update"},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(o.files) == 0 {
				return usagef("%s: -f FILE is required", cmd.CommandPath())
			}
			if o.wait && o.dryRun {
				return usagef("%s: --wait cannot be combined with --dry-run", cmd.CommandPath())
			}
			if err := o.check(cmd); err != nil {
				return err
			}

			entries, err := a.readFiles(o.fileOptions, cmd.Flags().Changed("namespace"))
			if err != nil {
				return err
			}
			if err := a.checkPrintable(entries); err != nil {
				return err
			}

			return a.changeFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
				known := a.lookUpProviders(ctx, f, entries)
				a.warnAboutProviders(known, entries)
				a.warnAboutSlowRotation(entries)
				printCosts := func(changes []plancost.Change) {
					a.printCostChanges(ctx, f, changes, func() configuredProviders { return known })
				}
				if !o.dryRun {
					return a.apply(ctx, f, entries, o.waitOptions, printCosts)
				}
				if err := a.dryRun(ctx, f, entries); err != nil {
					return err
				}
				printCosts(plannedChanges(ctx, f, entries))
				return nil
			})
		},
	}

	o.addFileFlags(cmd)
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "print a diff and change nothing")
	o.addFlags(cmd, "wait until the proxies and pools are ready")
	return cmd
}

// apply continues after an error, so that one bad document does not block the others.
func (a *app) apply(
	ctx context.Context, f Fleet, entries []manifest.Entry, o waitOptions, printCosts func([]plancost.Change),
) error {
	var applied []manifest.Entry
	var changes []plancost.Change
	var errs []error
	for i, e := range entries {
		a.setProgress("applying %s, %d of %d", e.Name(), i+1, len(entries))
		before := currentOrZero(ctx, f, e)
		got, created, err := applyOne(ctx, f, e)
		if err != nil {
			errs = append(errs, fmt.Errorf("apply %s: %w", e.Name(), err))
			continue
		}
		applied = append(applied, got)
		changes = append(changes, plancost.Change{Before: before, After: got})
		if a.isTableOutput() {
			errs = append(errs, a.print(e.Name()+" "+applyOutcome(metadataOf(before), got.Metadata(), created)+"\n"))
		}
	}
	printCosts(changes)
	return errors.Join(append(errs, a.waitAndPrint(ctx, f, applied, o))...)
}

// applyOne sets a request ID, which makes retries idempotent.
func applyOne(ctx context.Context, f Fleet, e manifest.Entry) (manifest.Entry, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	request := fleet.Request{ID: rand.Text()}
	if e.Pool != nil {
		p, created, err := f.ApplyPool(ctx, *e.Pool, request)
		return manifest.Entry{Pool: &p}, created, err
	}
	p, created, err := f.Apply(ctx, *e.Proxy, request)
	return manifest.Entry{Proxy: &p}, created, err
}

// currentOrZero returns the zero value if the object cannot be read.
func currentOrZero(ctx context.Context, f Fleet, e manifest.Entry) manifest.Entry {
	current, err := getCurrent(ctx, f, e)
	if err != nil {
		return manifest.Entry{}
	}
	return current
}

func metadataOf(e manifest.Entry) v1.Metadata {
	if e == (manifest.Entry{}) {
		return v1.Metadata{}
	}
	return e.Metadata()
}

// applyOutcome describes the effect of an apply. It compares labels too, because runs before
// version 9 do not count label edits in the generation.
func applyOutcome(before, after v1.Metadata, created bool) string {
	switch {
	case created:
		return "created"
	case before.UID == after.UID && before.Generation == after.Generation && maps.Equal(before.Labels, after.Labels):
		return "unchanged"
	default:
		return "applied"
	}
}
