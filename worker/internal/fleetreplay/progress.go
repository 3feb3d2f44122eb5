package fleetreplay

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"
)

// The intervals between two reports of progress.
const (
	terminalInterval = 200 * time.Millisecond
	logInterval      = 5 * time.Second
)

// progress keeps one line up to date on a terminal. Anywhere else, it adds a line for each report.
type progress struct {
	out        io.Writer
	isTerminal bool
	total      int
	unit       unit
	shownWidth int // of the line on the terminal, or 0
}

func newProgress(out io.Writer, total int, u unit) *progress {
	file, isFile := out.(*os.File)
	return &progress{out: out, total: total, unit: u, isTerminal: isFile && term.IsTerminal(int(file.Fd()))}
}

func (p *progress) interval() time.Duration {
	if p.isTerminal {
		return terminalInterval
	}
	return logInterval
}

func (p *progress) show(finished int) {
	line := fmt.Sprintf("checked %d of %s", finished, p.unit.count(p.total))
	if !p.isTerminal {
		_, _ = fmt.Fprintln(p.out, line)
		return
	}
	_, _ = fmt.Fprint(p.out, "\r", line) // the line never gets shorter
	p.shownWidth = len(line)
}

// clear makes room for other output. It uses spaces, which work even where TERM is "dumb".
func (p *progress) clear() {
	if p.shownWidth == 0 {
		return
	}
	const echoedInterrupt = len("^C")
	_, _ = fmt.Fprint(p.out, "\r", strings.Repeat(" ", p.shownWidth+echoedInterrupt), "\r")
	p.shownWidth = 0
}
