package scenario

import (
	"fmt"
	"io"
)

// Violations holds one message per violated invariant.
type Violations []string

// Addf records a violation and increments the counter for its kind.
func (v *Violations) Addf(count *int, format string, args ...any) {
	*count++
	*v = append(*v, fmt.Sprintf(format, args...))
}

// Report is the outcome of a scenario.
type Report struct {
	InvariantsHold bool
	Violations     Violations
	Gaps           []string // planned faults that did not occur; any gap fails the run
	Summary        string
}

func (r Report) passed() bool { return r.InvariantsHold && len(r.Gaps) == 0 }

// Print writes the report with the summary as its last line, and returns whether the run passed.
func (r Report) Print(out io.Writer) (passed bool) {
	for _, violation := range r.Violations {
		_, _ = fmt.Fprintln(out, violation)
	}
	for _, gap := range r.Gaps {
		_, _ = fmt.Fprintln(out, "insufficient coverage:", gap)
	}
	_, _ = fmt.Fprintln(out, r.Summary)
	return r.passed()
}
