package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/starter/explain"
)

// proseWidth limits the line length of paragraphs, for readability.
const proseWidth = 100

func (a *app) explainCommand() *cobra.Command {
	return &cobra.Command{
		Use: "explain NAME", Short: "Explain a proxy's state and what happens next",
		Args: exactly(1), ValidArgsFunction: a.completeOneName,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withFleet(cmd.Context(), func(ctx context.Context, f Fleet) error { return a.explain(ctx, f, args[0]) })
		},
	}
}

func (a *app) explain(ctx context.Context, f Fleet, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	p, err := f.Get(ctx, a.namespace, name)
	if err != nil {
		return fmt.Errorf("explain %s/%s: %w", a.namespace, name, err)
	}
	// Only the timeline needs a worker, so print the rest even if it fails.
	timeline, timelineErr := f.Timeline(ctx, a.namespace, name)
	if timelineErr != nil {
		timelineErr = fmt.Errorf("timeline: %w", timelineErr)
	}
	e := explain.Of(p, timeline, a.Now())
	return errors.Join(a.printResult(e, formatExplanation(a.view(), e)), timelineErr)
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
