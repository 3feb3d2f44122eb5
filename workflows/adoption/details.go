package adoption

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
	b.WriteString("| provider | listed | owned | adoptable | adopted | skipped | orphans |\n" +
		"|---|---|---|---|---|---|---|\n")
	for _, p := range r.Providers {
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %d | %d | %d |\n",
			p.Provider, p.Listed, p.Owned, p.Adoptable, p.Adopted, p.NotAdoptable, p.Orphans)
	}
	for _, p := range r.Providers {
		if p.Fault != nil {
			fmt.Fprintf(&b, "\n- %s was **skipped**: %s", p.Provider, plaintext.CodeSpan(p.Fault.Text))
		}
	}

	left := maxShown
	for _, p := range r.Providers {
		shown := p.Findings[:min(left, len(p.Findings))]
		left -= len(shown)
		for _, c := range shown {
			fmt.Fprintf(&b, "\n- %s of %s: **%s**", plaintext.CodeSpan(c.ID), plaintext.CodeSpan(c.Owner), c.Reason)
			switch {
			case c.Adopted:
				b.WriteString(", adopted")
			case c.Error != "":
				b.WriteString(", " + plaintext.CodeSpan(c.Error))
			case c.Detail != "":
				b.WriteString(", " + plaintext.CodeSpan(c.Detail))
			}
		}
	}
	return b.String()
}
