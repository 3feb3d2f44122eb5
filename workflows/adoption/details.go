package adoption

import (
	"fmt"
	"strings"
)

// maxShown limits the findings shown in the Temporal UI.
const maxShown = 20

// Markdown renders the result for the Temporal UI.
func (r *Result) Markdown() string {
	var b strings.Builder
	b.WriteString("| provider | listed | owned | adoptable | adopted | skipped | orphans | |\n" +
		"|---|---|---|---|---|---|---|---|\n")
	for _, p := range r.Providers {
		note := ""
		if p.Fault != nil {
			note = "skipped: " + strings.NewReplacer("|", "\\|", "\n", " ").Replace(p.Fault.Text)
		}
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %d | %d | %d | %s |\n",
			p.Provider, p.Listed, p.Living, p.Adoptable, p.Adopted, p.Left, p.Orphans, note)
	}

	left := maxShown
	for _, p := range r.Providers {
		shown := p.Claims[:min(left, len(p.Claims))]
		left -= len(shown)
		for _, c := range shown {
			fmt.Fprintf(&b, "\n- `%s` of %s: **%s**", c.ID, c.Owner, c.Why)
			switch {
			case c.Adopted:
				b.WriteString(", adopted")
			case c.Error != "":
				b.WriteString(", " + c.Error)
			case c.Proof != "":
				b.WriteString(", " + c.Proof)
			}
		}
	}
	return b.String()
}
