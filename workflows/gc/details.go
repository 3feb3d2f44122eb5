package gc

import (
	"fmt"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// maxShown limits the findings shown in the Temporal UI.
const maxShown = 20

// Markdown renders the result for the Temporal UI.
func (r *Result) Markdown() string {
	var b strings.Builder
	b.WriteString("| provider | listed | recent | uncertain | orphans | deleted |\n|---|---|---|---|---|---|\n")
	for _, s := range r.Sweeps {
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %d | %d |\n",
			s.Provider, s.Listed, s.TooNew, s.Uncertain, s.Orphans, s.Deleted)
	}
	for _, s := range r.Sweeps {
		if s.Fault != nil {
			fmt.Fprintf(&b, "\n- %s was **skipped**: %s", s.Provider, plaintext.CodeSpan(s.Fault.Text))
		}
		if s.Refused != "" {
			fmt.Fprintf(&b, "\n- %s: %s", s.Provider, s.Refused)
		}
	}

	left := maxShown
	for _, s := range r.Sweeps {
		for _, f := range s.Findings[:min(left, len(s.Findings))] {
			fmt.Fprintf(&b, "\n- %s (%s) of %s: **%s** %s",
				plaintext.CodeSpan(f.ID), f.Kind, plaintext.CodeSpan(f.Owner), f.Reason, plaintext.CodeSpan(f.Detail))
			if f.Error != "" {
				fmt.Fprintf(&b, "; not deleted: %s", plaintext.CodeSpan(f.Error))
			}
			left--
		}
	}
	return b.String()
}
