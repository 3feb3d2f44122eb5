package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.temporal.io/sdk/workflow"

	healthact "github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// failingOf returns a provider's candidates for replacement, longest failing first.
func failingOf(p Provider, reports []healthact.BatchReport) (failing []healthact.Failing) {
	for _, report := range reports {
		for _, f := range report.Failing {
			if f.Provider == p.Name {
				failing = append(failing, f)
			}
		}
	}
	slices.SortStableFunc(failing, func(a, b healthact.Failing) int {
		return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
	})
	return failing
}

// Markdown renders the result for the Temporal UI.
func (r Result) Markdown() string {
	var b strings.Builder
	b.WriteString("| provider | passed | failed | undecided | breaker | to be replaced | replaced |\n")
	b.WriteString("|---|---|---|---|---|---|---|\n")
	for _, p := range r.Providers {
		breaker := "closed"
		if p.Breaker {
			breaker = "**open**: more than half failed, so replacements are suspended"
		}
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %s | %d | %s |\n", p.Name, p.Tally.Passed, p.Tally.Failed,
			p.Tally.Undecided, breaker, p.Failing, strings.Join(p.Replaced, ", "))
	}
	fmt.Fprintf(&b, "\n%d probed", r.Probed)
	for _, reason := range workflow.DeterministicKeys(r.Reasons) {
		fmt.Fprintf(&b, ", %d %s", r.Reasons[reason], reason)
	}
	b.WriteString("\n")
	for _, c := range r.Changed {
		fmt.Fprintf(&b, "\n- %s: **%s** %s", c.Proxy, c.Reason, plaintext.CodeSpan(c.Text))
	}
	for _, f := range r.Faults {
		fmt.Fprintf(&b, "\n- a batch failed: %s", plaintext.CodeSpan(f.Text))
	}
	return b.String()
}
