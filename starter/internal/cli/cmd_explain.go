package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges/rangecheck"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

// proseWidth limits the line length of paragraphs, for readability.
const proseWidth = 100

func (a *app) explainCommand() *cobra.Command {
	return &cobra.Command{
		Use: "explain [KIND] NAME", Short: "Explain the state of a proxy or pool, and what happens next",
		Args: atLeast(1), ValidArgsFunction: a.completeTargets(syntax{bare: kindProxy}, kindProxy, kindPool),
		RunE: a.runOnTarget(a.explain, a.explainPool),
	}
}

func (a *app) explain(ctx context.Context, f Fleet, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	p, err := f.Get(ctx, a.namespace, name)
	if err != nil {
		return a.proxyError(ctx, f, "explain", name, err)
	}
	// Only the timeline needs a worker, so print the rest even if it fails.
	timeline, timelineErr := f.Timeline(ctx, a.namespace, name)
	if timelineErr != nil {
		timelineErr = fmt.Errorf("timeline: %w", timelineErr)
	}
	e := explain.Of(p, timeline, a.Now()).WithBans(a.bansOf(ctx, f, p), a.Now())
	if pool := p.Metadata.Pool; pool != "" && p.Status.Phase != v1.PhaseDeleting {
		if _, err := f.GetPool(ctx, a.namespace, pool); errors.Is(err, fleet.ErrNotFound) {
			e.Next = append(e.Next, "Its pool does not exist, so nothing rotates or replaces it. "+
				"Apply the pool again to take it back, or delete it.")
		}
	}
	if p.Status.Phase != v1.PhaseDeleting {
		e.Why = append(a.firewallProblems(ctx, f, p.Spec.Provider), e.Why...)
	}
	return errors.Join(a.printResult(e, formatExplanation(a.view(), e)), timelineErr)
}

func (a *app) explainPool(ctx context.Context, f Fleet, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	p, err := f.GetPool(ctx, a.namespace, name)
	if err != nil {
		return a.poolError(ctx, f, "explain", name, err)
	}
	members, membersErr := listMembers(ctx, f, a.namespace, name)
	if membersErr != nil {
		membersErr = fmt.Errorf("members: %w", membersErr)
	}
	e := explain.OfPool(p, members, a.Now())
	if p.Status.Phase != v1.PoolDeleting {
		var names []string
		for _, entry := range p.Spec.Entries() {
			names = append(names, entry.Provider)
		}
		e.Why = append(a.firewallProblems(ctx, f, names...), e.Why...)
	}
	return errors.Join(a.printResult(e, formatExplanation(a.view(), e)), membersErr)
}

// firewallProblems returns what the last provider check found wrong with the sourceRanges of the
// named providers. An explanation is useful without it, so an error yields nothing.
func (a *app) firewallProblems(ctx context.Context, f Fleet, providers ...string) []string {
	ctx, cancel := context.WithTimeout(ctx, providerLookupTimeout)
	defer cancel()
	all := []string{}
	var check providercheck.Result
	at, err := f.LastResult(ctx, providercheck.Schedule, &check)
	if err != nil {
		return all
	}
	for _, result := range check.Providers {
		if problem := rangecheck.Problem(result.Targets); problem != "" && slices.Contains(providers, result.Provider) {
			all = append(all, fmt.Sprintf("The check of provider %s found %s ago that %s.",
				result.Provider, age(a.Now(), at), oneLine(problem)))
		}
	}
	return all
}

func formatExplanation(v view, e explain.Explanation) string {
	width := proseWidth
	if v.Width > 0 {
		width = min(width, v.Width)
	}
	var b strings.Builder
	for _, part := range []struct {
		heading   string
		sentences []string
	}{{"Now:", e.Now}, {"Why:", e.Why}, {"Next:", e.Next}} {
		for i, sentence := range part.sentences {
			heading := part.heading
			if i > 0 {
				heading = ""
			}
			b.WriteString(v.Paragraph(fmt.Sprintf("%-6s", heading), sentence, width))
		}
	}
	return b.String()
}
