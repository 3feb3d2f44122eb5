package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/starter/explain"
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
	e := explain.Of(p, timeline, a.Now())
	if pool := p.Metadata.Pool; pool != "" && p.Status.Phase != v1.PhaseDeleting {
		if _, err := f.GetPool(ctx, a.namespace, pool); errors.Is(err, fleet.ErrNotFound) {
			e.Next = append(e.Next, "Its pool does not exist, so nothing rotates or replaces it. "+
				"Apply the pool again to take it back, or delete it.")
		}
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
	return errors.Join(a.printResult(e, formatExplanation(a.view(), e)), membersErr)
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
