package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	adoptionact "github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/adoption"
)

const adoptHelp = `Start a workflow for each instance of this installation that has none, for example after
losing Temporal's database. The proxy keeps its instance and UID. Repeated and concurrent
runs are safe. The command fails if a provider cannot be listed or an instance cannot be
adopted.

An instance's marks store its placement, port, authRef, tls, pool and cloud-init source (only a
digest if inline), but no labels, health check, deadlines or drainTimeout. Apply the specs again
afterwards; an unchanged spec keeps its instance. Pools are not recreated: adopt names those whose
members it found, and applying such a pool takes its members back.`

func (a *app) adoptCommand() *cobra.Command {
	var in adoption.Input
	var yes bool
	cmd := &cobra.Command{
		Use: "adopt", Short: "Recreate lost proxy workflows from their instances",
		Long: adoptHelp, Args: exactly(0),
		Example: "  egressfleet adopt\n  egressfleet adopt --provider gcp --yes",
		RunE: func(cmd *cobra.Command, _ []string) error {
			in.Plan = !yes
			if err := refuseEmpty(cmd, "provider"); err != nil && yes {
				return err
			}
			return a.changeFleet(cmd.Context(), func(ctx context.Context, f Fleet) error { return a.adopt(ctx, f, in) })
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&in.Providers, "provider", nil, "limit to these providers")
	flags.BoolVar(&yes, "yes", false, "adopt the instances instead of listing them")
	flags.BoolVar(&in.Orphans, "orphans", false,
		"also adopt instances that garbage collection would delete")
	return cmd
}

func (a *app) adopt(ctx context.Context, f Fleet, in adoption.Input) error {
	var r adoption.Result
	if err := f.RunSweep(ctx, schedules.Adoption(), in, &r); err != nil {
		return fmt.Errorf("adopt: %w", err)
	}
	err := errors.Join(a.printResult(r, adoptTable(a.view(), r, in.Plan)), adoptionError(r))
	missing, listErr := missingAfterAdoption(ctx, f, r)
	if listErr != nil {
		a.warn("cannot tell which pools to apply again; run \"egressfleet get pools -A\" (%s)", listErr)
	}
	a.warnMissing(missing)
	return err
}

// missingAfterAdoption returns the Pools that have to be applied again.
func missingAfterAdoption(ctx context.Context, f Fleet, r adoption.Result) ([]v1.MissingPool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	proxies, err := f.List(ctx, "")
	if err != nil {
		return nil, err
	}
	listed := map[string]bool{}
	for _, p := range proxies {
		listed[fullName(p.Metadata)] = true
	}
	for _, provider := range r.Providers {
		for _, c := range provider.Findings {
			if namespace, name, ok := v1.NamesOf(c.Owner); ok && c.Adopted && !listed[c.Owner] { // List lags
				found, err := getExisting(ctx, f.Get, namespace, []string{name})
				if err != nil {
					return nil, err
				}
				proxies = append(proxies, found...)
			}
		}
	}
	_, missing, err := listPools(ctx, f, "", proxies)
	return missing, err
}

// adoptionError returns an error if any instance may still lack an owner.
func adoptionError(r adoption.Result) error {
	var errs []error
	for _, p := range r.Providers {
		failed := p.NotAdoptable
		for _, c := range p.Findings {
			if c.Error != "" {
				failed++
			}
		}
		switch {
		case p.Fault != nil:
			errs = append(errs, fmt.Errorf("adopt: incomplete: %s was skipped: %s", p.Provider, oneLine(p.Fault.Text)))
		case len(p.Omitted) > 0:
			errs = append(errs, fmt.Errorf("adopt: incomplete: %s could not list %s", p.Provider,
				strings.Join(p.Omitted, ", ")))
		}
		if failed > 0 {
			errs = append(errs, fmt.Errorf("adopt: incomplete: %s: instances without an owner that could not be adopted: %d",
				p.Provider, failed))
		}
	}
	return errors.Join(errs...)
}

// adoptTable renders the counts per provider and the action for each instance.
func adoptTable(v view, r adoption.Result, plan bool) string {
	rows := [][]string{{"PROVIDER", "LISTED", "OWNED", "ADOPTABLE", "ADOPTED", "SKIPPED", "ORPHANS"}}
	var claims [][]string
	var notes strings.Builder
	adoptable := 0
	for _, p := range r.Providers {
		adoptable += p.Adoptable
		rows = append(rows, []string{
			p.Provider, strconv.Itoa(p.Listed), strconv.Itoa(p.Owned), strconv.Itoa(p.Adoptable),
			strconv.Itoa(p.Adopted), strconv.Itoa(p.NotAdoptable), strconv.Itoa(p.Orphans),
		})
		for _, c := range p.Findings {
			claims = append(claims, []string{
				claimAction(c, plan), cmp.Or(c.Owner, "-"), c.ID, age(v.now, c.CreatedAt), cmp.Or(c.CloudInit, "-"), c.Reason,
				oneLine(cmp.Or(c.Error, c.Detail)),
			})
		}
		if p.Unlisted > 0 {
			notef(&notes, "\n%s: %d more are not listed\n", p.Provider, p.Unlisted)
		}
	}

	text := v.Table("", rows)
	if len(claims) > 0 {
		header := []string{"", "PROXY", "ID", "AGE", "CLOUD-INIT", "REASON", "DETAIL"}
		text += "\n" + v.Table("", append([][]string{header}, claims...))
	}
	if plan && adoptable > 0 {
		notef(&notes, "\nnothing was adopted; pass --yes to adopt these %d instances\n", adoptable)
	}
	return text + notes.String()
}

func claimAction(c adoptionact.Finding, plan bool) string {
	switch {
	case c.Adopted:
		return "adopted"
	case c.Error != "":
		return "failed"
	case c.Adopt && plan:
		return "adopt"
	default:
		return "kept"
	}
}
