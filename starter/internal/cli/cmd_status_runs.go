package cli

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/starter/internal/run/runner"
	"github.com/egressfleet/egressfleet/starter/internal/run/runreport"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// This file has the lines of "status" about runs: those that are going on, and the latest of a stopped folder.

const (
	runTimeLayout = "2006-01-02 15:04"
	// unnamedProgram stands for a program whose name may be secret.
	unnamedProgram = "a command"
)

func hasShortfall(run v1.Run) bool { return run.Shortfall != "" }

func runningRunText(v view, run v1.Run) string {
	text := statusLine(v, "Run", fmt.Sprintf("%s (for %s): %s served, %d missing",
		cmp.Or(run.Program, unnamedProgram), age(v.now, run.StartedAt),
		explain.Plural(int(run.ServedPages), "page"), run.MissingPages))
	if hasShortfall(run) {
		text += statusLine(v, "", fmt.Sprintf("If it ended now, it would exit with %d: %s",
			runner.ExitPartial, run.Shortfall))
	}
	return text
}

func stoppedFolderText(v view, s stoppedFolder) string {
	summary := ""
	if s.LatestRun != nil {
		summary = latestRunText(v, s.LatestRun, s.PreviousRun) + "\n"
	}
	if len(s.Problems) > 0 {
		return withProblems(v, summary, s.Problems)
	}
	return summary + "The fleet is not running, and has no VM.\n"
}

// latestRunText takes a nil previous for the first run of a command.
func latestRunText(v view, latest, previous *runreport.Report) string {
	heading := fmt.Sprintf("%s, started %s (%s ago)", cmp.Or(latest.Program, unnamedProgram),
		startTime(v, latest), explain.Duration(v.now.Sub(latest.StartedAt)))
	if latest.Result == nil {
		return statusLine(v, "Latest run", heading) + statusLine(v, "Exit code", "none; it "+whyNoResult(latest))
	}

	var b strings.Builder
	b.WriteString(statusLine(v, "Latest run", heading+", took "+explain.Duration(latest.EndedAt.Sub(latest.StartedAt))))
	b.WriteString(statusLine(v, "Exit code", exitCodeText(latest.Result)))
	b.WriteString(statusLine(v, "Pages", pagesText(latest.Result)))
	b.WriteString(statusLine(v, "Change", changeText(v, latest, previous)))
	if latest.Missing.Pages > 0 {
		b.WriteString(pathLine("Missing", latest.Files.Missing))
	}
	if latest.RefusedPages > 0 {
		b.WriteString(pathLine("Refused", latest.Files.Refused))
	}
	b.WriteString(pathLine("Summary", latest.Files.Summary))
	return b.String()
}

func startTime(v view, r *runreport.Report) string {
	return r.StartedAt.In(v.now.Location()).Format(runTimeLayout)
}

// whyNoResult returns a predicate for the run.
func whyNoResult(r *runreport.Report) string {
	if r.State == runreport.Running {
		return "has not ended yet"
	}
	return "was killed, or could not write its summary"
}

// exitCodeText gives the code, and why the run has exited with it.
func exitCodeText(r *runreport.Result) string {
	var reasons []string
	if r.Error != "" {
		reasons = append(reasons, explain.Clean(r.Error)) // the summary has all of a long one
	}
	if r.CutShortBy != "" {
		reasons = append(reasons, "the command was cut short by "+r.CutShortBy)
	}
	if code := r.CommandExitCode; code != nil && *code != 0 {
		reasons = append(reasons, fmt.Sprintf("the command exited with %d", *code))
	}
	// A shortfall decides the code only if nothing else has gone wrong.
	if len(reasons) == 0 && r.Shortfall != "" {
		reasons = append(reasons, r.Shortfall)
	}

	if len(reasons) == 0 {
		return strconv.Itoa(r.ExitCode)
	}
	return fmt.Sprintf("%d: %s", r.ExitCode, strings.Join(reasons, "; "))
}

func pagesText(r *runreport.Result) string {
	missing := fmt.Sprintf("%d missing", r.Missing.Pages)
	if len(r.Missing.Causes) > 0 {
		missing += " (" + runsummary.DescribeMisses(r.Missing.Causes) + ")"
	}

	text := fmt.Sprintf("%d served, %s, %d refused by a rule", r.ServedPages, missing, r.RefusedPages)
	if len(r.Missing.Incomplete) > 0 {
		text += "; the summary says why these counts are not exact"
	}
	return text
}

// changeText says how a run that has ended differs from the previous run of its command, which may be nil.
func changeText(v view, latest, previous *runreport.Report) string {
	if previous == nil {
		return "no earlier run of this command is kept"
	}
	earlier := "this command's run of " + startTime(v, previous)
	if previous.Result == nil {
		return "unknown; " + earlier + " " + whyNoResult(previous)
	}

	var changes []string
	if latest.ExitCode != previous.ExitCode {
		changes = append(changes, fmt.Sprintf("the exit code was %d", previous.ExitCode))
	}
	for _, count := range []struct {
		name   string
		change int64
	}{
		{"served", latest.ServedPages - previous.ServedPages},
		{"missing", latest.Missing.Pages - previous.Missing.Pages},
		{"refused", latest.RefusedPages - previous.RefusedPages},
	} {
		switch {
		case count.change > 0:
			changes = append(changes, fmt.Sprintf("%d more %s", count.change, count.name))
		case count.change < 0:
			changes = append(changes, fmt.Sprintf("%d fewer %s", -count.change, count.name))
		}
	}
	if len(changes) == 0 {
		return "the same exit code and counts as in " + earlier
	}
	return "since " + earlier + ": " + strings.Join(changes, ", ")
}

// pathLine is a statusLine that is never wrapped, so that a path with spaces can be copied.
func pathLine(head, path string) string {
	return fmt.Sprintf("%-11s%s\n", head, terminal.Clean(cmp.Or(path, "the run could not keep this list")))
}
