package gc

import (
	"fmt"
	"strings"
)

// maxShown limits the findings shown in the Temporal UI.
const maxShown = 20

// Markdown renders the result for the Temporal UI.
func (r *Result) Markdown() string {
	var b strings.Builder
	b.WriteString("| provider | listed | recent | uncertain | orphans | deleted | |\n" +
		"|---|---|---|---|---|---|---|\n")
	for _, s := range r.Sweeps {
		note := s.Refused
		if s.Fault != nil {
			note = "skipped: " + s.Fault.Text
		}
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %d | %d | %s |\n",
			s.Provider, s.Listed, s.Young, s.Doubts, s.Convicts, s.Deleted, escapeCell(note))
	}
	left := maxShown
	for _, s := range r.Sweeps {
		for _, f := range s.Findings[:min(left, len(s.Findings))] {
			fmt.Fprintf(&b, "\n- `%s` (%s) of %s: **%s**, %s", f.ID, f.Kind, f.Owner, f.Why, f.Proof)
			if f.Error != "" {
				fmt.Fprintf(&b, "; not deleted: %s", f.Error)
			}
			left--
		}
	}
	return b.String()
}

func escapeCell(text string) string { return strings.NewReplacer("|", "\\|", "\n", " ").Replace(text) }
