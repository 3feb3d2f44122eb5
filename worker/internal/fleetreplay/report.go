package fleetreplay

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// report prints each finding that is a problem, and draws the conclusion.
type report struct {
	out      io.Writer
	progress *progress

	finished  int
	byVerdict map[verdict]int
	byType    map[string]int // of the workflows that replay
}

func newReport(out io.Writer, p *progress) *report {
	return &report{out: out, progress: p, byVerdict: map[verdict]int{}, byType: map[string]int{}}
}

func (r *report) add(f finding) {
	r.finished++
	r.byVerdict[f.verdict]++
	switch f.verdict {
	case replays:
		r.byType[f.workflowType]++
		if f.hasFailedTask {
			r.printLine(fmt.Sprintf("warning: %s replays, but its next task has failed on the running workers, "+
				"and a replay cannot tell whether it would on this build; their logs have the error", f.id))
		}
	case doesNotReplay:
		r.printLine(fmt.Sprintf("%s does not replay: %v", f.id, f.reason))
	case unreadable:
		r.printLine(fmt.Sprintf("%s was not checked: %v", f.id, f.reason))
	case closedMeanwhile, temporalIsDown:
	}
}

func (r *report) showProgress() { r.progress.show(r.finished) }

// printLine writes one line of the report, with its control characters escaped. A line may hold a workflow's ID or
// type, which are users' text.
func (r *report) printLine(line string) {
	r.progress.clear()
	_, _ = fmt.Fprintln(r.out, plaintext.OneLine(line))
}

// conclude returns the result of Run. stoppedBy is why some workflows have no finding, or nil.
func (r *report) conclude(stoppedBy error) error {
	r.progress.clear()
	open := r.progress.total - r.byVerdict[closedMeanwhile]
	incompatible := r.byVerdict[doesNotReplay]
	unchecked := open - incompatible - r.byVerdict[replays]
	all := r.progress.unit.count(open)

	var problems []error
	if incompatible > 0 {
		problems = append(problems, fmt.Errorf("%w: it does not replay %d of %s; keep the current workers running",
			ErrIncompatible, incompatible, all))
	}
	if stoppedBy != nil {
		problems = append(problems, fmt.Errorf("could not check %d of %s: %w", unchecked, all, stoppedBy))
	} else if unchecked > 0 {
		problems = append(problems, fmt.Errorf("could not check %d of %s", unchecked, all))
	}
	if len(problems) > 0 {
		return errors.Join(problems...)
	}
	if open == 0 {
		return errNoWorkflow
	}

	var counts []string
	for _, name := range slices.Sorted(maps.Keys(r.byType)) {
		counts = append(counts, fmt.Sprintf("%d %s", r.byType[name], name))
	}
	r.printLine(fmt.Sprintf("every %s replays: %s", r.progress.unit, strings.Join(counts, ", ")))
	return nil
}

// unit is what a replay counts.
type unit string

const (
	openWorkflow unit = "open workflow"
	exportedRun  unit = "exported run"
)

func (u unit) count(n int) string {
	if n == 1 {
		return "1 " + string(u)
	}
	return fmt.Sprintf("%d %ss", n, u)
}
