package page

import (
	"time"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// runRow is a call of "egressfleet run" on the overview.
type runRow struct {
	Program         string // empty if it may be secret
	Started         Moment
	Served, Missing string
	Tone            Tone
	Outlook         string // what the figures mean for the exit code
}

func runRowsOf(now time.Time, runs []v1.Run) (rows []runRow) {
	for _, run := range runs {
		row := runRow{
			Program: run.Program, Started: momentOf(now, run.StartedAt),
			Served: humanize.Comma(run.ServedPages), Missing: humanize.Comma(run.MissingPages),
		}
		switch {
		case run.IsAwaitingFirstPage():
			row.Tone = Wait
			row.Outlook = "No site has served it a page yet."
		case run.Shortfall != "":
			row.Tone = Warn
			row.Outlook = "If its command ended now, the run would exit with 123: " + run.Shortfall + "."
		case run.MissingPages > 0:
			row.Tone = Good
			row.Outlook = "That is within what --max-missing allows."
		default:
			row.Tone = Good
		}
		rows = append(rows, row)
	}
	return rows
}
