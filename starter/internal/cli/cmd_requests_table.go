package cli

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/traffictext"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// maxRequestColumn keeps one long host from widening every later line. A longer cell shifts only its own line.
const maxRequestColumn = 32

// requestTable renders requests as they arrive. Unlike terminal.Table, it keeps its columns from one batch to the
// next, and never cuts off a cell, because the end of a line says why the request failed.
type requestTable struct {
	widths []int // of the columns before EXITS; nil until the header has been rendered
}

// requestRow holds text that is safe for a terminal.
type requestRow struct {
	cells []string
	steps []string // each exit that was tried, and then the gateway's own error
}

func (t *requestTable) render(v view, requests []v1.GatewayRequest) string {
	var rows []requestRow
	if t.widths == nil {
		header := requestHeader(v)
		rows = append(rows, header)
		t.widths = make([]int, len(header.cells))
	}
	for _, r := range requests {
		rows = append(rows, newRequestRow(v, r))
	}
	for _, row := range rows {
		for i, cell := range row.cells {
			t.widths[i] = max(t.widths[i], min(utf8.RuneCountInString(cell), maxRequestColumn))
		}
	}
	var b strings.Builder
	for _, row := range rows {
		b.WriteString(t.line(v, row))
	}
	return b.String()
}

// line returns one line, unless a terminal is too narrow for it. The steps then get lines of their own.
func (t *requestTable) line(v view, row requestRow) string {
	var start strings.Builder
	for i, cell := range row.cells {
		fmt.Fprintf(&start, "%-*s  ", t.widths[i], cell)
	}
	line := start.String() + cmp.Or(strings.Join(row.steps, "; "), "-")
	if v.Width == 0 || utf8.RuneCountInString(line) <= v.Width {
		return line + "\n"
	}
	lines := strings.TrimRight(start.String(), " ") + "\n"
	for _, step := range row.steps {
		lines += v.Paragraph("    ", step, v.Width)
	}
	return lines
}

func requestHeader(v view) requestRow {
	cells := []string{"TIME", "TOKEN", "HOST", "STATUS", "WAITED"}
	if v.wide {
		cells = append(cells, "TOOK", "GATEWAY")
	}
	return requestRow{cells: cells, steps: []string{"EXITS"}}
}

func newRequestRow(v view, r v1.GatewayRequest) requestRow {
	cells := []string{requestTime(v, r.At), r.Token, r.Host, requestStatus(r), traffictext.Latency(r.WaitSeconds)}
	if v.wide {
		cells = append(cells, traffictext.Latency(r.Seconds), r.Gateway)
	}
	for i, cell := range cells {
		cells[i] = cmp.Or(terminal.Clean(cell), "-")
	}
	var steps []string
	for _, attempt := range r.Attempts {
		step := attempt.Exit
		if v.wide && attempt.Proxy != "" {
			step += " (" + attempt.Proxy + ")"
		}
		if attempt.Error != "" {
			step += ": " + attempt.Error
		}
		steps = append(steps, terminal.Clean(step))
	}
	switch {
	case r.Rule != "":
		steps = append(steps, terminal.Clean(fmt.Sprintf("refused by rule %s: %s", r.Rule, r.Error)))
	case r.Error != "":
		steps = append(steps, terminal.Clean("gateway: "+r.Error))
	}
	return requestRow{cells: cells, steps: steps}
}

// requestTime returns the local time, with the date unless that is today's.
func requestTime(v view, at time.Time) string {
	at = at.In(v.now.Location())
	isToday := at.Format(time.DateOnly) == v.now.Format(time.DateOnly)
	if isToday && !v.wide {
		return at.Format(time.TimeOnly)
	}
	return at.Format("2006-01-02T15:04:05")
}

func requestStatus(r v1.GatewayRequest) string {
	switch {
	case r.Status == 0:
		return "left" // the client did, before it got a response
	case r.Tunnel && !r.Failed:
		return "tunnel" // its 200 would pass for the site's
	default:
		return strconv.Itoa(r.Status)
	}
}
