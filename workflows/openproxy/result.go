package openproxy

import (
	"fmt"
	"strings"

	"go.temporal.io/sdk/workflow"

	openproxyact "github.com/egressfleet/egressfleet/activities/openproxy"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// Result summarises a check. Asked is the number of proxies covered.
type Result struct {
	Probed         int                            `json:"asked"`
	NoSecondProber bool                           `json:"noSecondProber,omitempty"` // for at least one page
	Counts         map[string]openproxyact.Counts `json:"counts,omitempty"`         // by provider
	Open           []string                       `json:"open,omitempty"`           // namespace/name
	Changed        []openproxyact.Change          `json:"changed,omitempty"`
	Unlisted       int                            `json:"unlisted,omitempty"` // dropped from Open and Changed
	FailedSignals  int                            `json:"untold,omitempty"`   // failed signals
	Faults         []providererr.Fault            `json:"faults,omitempty"`   // failed pages
}

func (r *Result) add(report openproxyact.BatchReport) {
	r.Probed += report.Probed
	r.FailedSignals += report.FailedSignals
	r.Open = append(r.Open, report.Open...)
	r.Changed = append(r.Changed, report.Changed...)
	for _, name := range workflow.DeterministicKeys(report.Counts) {
		page, n := report.Counts[name], r.Counts[name]
		n.Open = n.Open + page.Open
		n.Closed = n.Closed + page.Closed
		n.Unknown = n.Unknown + page.Unknown
		r.Counts[name] = n
	}
}

// truncate limits the payload size.
func (r *Result) truncate() {
	r.Unlisted = max(0, len(r.Open)-maxListed) + max(0, len(r.Changed)-maxListed)
	r.Open, r.Changed = r.Open[:min(len(r.Open), maxListed)], r.Changed[:min(len(r.Changed), maxListed)]
}

// Markdown renders the result for the Temporal UI.
func (r Result) Markdown() string {
	var b strings.Builder
	b.WriteString("| provider | open | closed | unknown |\n|---|---|---|---|\n")
	for _, name := range workflow.DeterministicKeys(r.Counts) {
		n := r.Counts[name]
		fmt.Fprintf(&b, "| %s | %d | %d | %d |\n", name, n.Open, n.Closed, n.Unknown)
	}
	if r.NoSecondProber {
		b.WriteString("\n**No second prober** picked up the check; start a worker with the role outside\n")
	}
	for _, name := range r.Open {
		fmt.Fprintf(&b, "\n- **open**: %s", name)
	}
	for _, c := range r.Changed {
		fmt.Fprintf(&b, "\n- changed: %s is **%s** %s", c.Proxy, c.Reason, plaintext.CodeSpan(c.Text))
	}
	for _, f := range r.Faults {
		fmt.Fprintf(&b, "\n- a page failed: %s", plaintext.CodeSpan(f.Text))
	}
	return b.String()
}
