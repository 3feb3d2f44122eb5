package terminal

import (
	"slices"
	"strings"

	"github.com/mattn/go-runewidth"
)

const (
	gap = 2 // cells between two columns
	// minProseWidth is how far prose columns shrink before any column is dropped.
	minProseWidth = 24
	// minWidth is how far all columns shrink before required ones are dropped.
	minWidth = 4
	ellipsis = "…"
)

// proseColumns lists the free-text columns, which are truncated first.
func proseColumns() []string {
	return []string{"MESSAGE", "DETAIL", "ERROR", "LABELS", "SITE"}
}

// optionalColumns lists the columns to drop on a narrow screen, in order.
func optionalColumns() []string {
	return []string{
		"PRICES", "TRAFFIC", "POOL", "LABELS", "MONTHLY",
		"INSTANCE", "PLACEMENT", "EGRESS", "NEXT", "AGE", "CLASS", "KIND", "PROVIDER", "ADDRESS",
	}
}

// ruler measures display width independently of the locale.
func ruler() *runewidth.Condition { return &runewidth.Condition{StrictEmojiNeutral: true} }

// Table aligns rows, the first of which is the header. Empty cells become "-". To fit the screen
// it truncates prose, then drops optional columns, then truncates all columns.
func (s Screen) Table(indent string, rows [][]string) string {
	return s.TableWithOptional(indent, rows, optionalColumns())
}

// TableWithOptional is Table with its own list of the columns to drop on a narrow screen, in order.
func (s Screen) TableWithOptional(indent string, rows [][]string, optional []string) string {
	t := table{indent: indent, colour: s.Colour, optional: optional}
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = Clean(cell)
			if cells[i] == "" {
				cells[i] = "-"
			}
		}
		t.rows = append(t.rows, cells)
	}
	t.measure()
	if s.Width > 0 {
		t.fit(s.Width)
	}
	return t.text()
}

type table struct {
	indent   string
	colour   bool
	optional []string
	rows     [][]string
	widths   []int // of the columns, in cells
}

func (t *table) measure() {
	t.widths = make([]int, len(t.rows[0]))
	for _, row := range t.rows {
		for i, cell := range row {
			t.widths[i] = max(t.widths[i], ruler().StringWidth(cell))
		}
	}
}

// fit makes every line at most width cells wide.
func (t *table) fit(width int) {
	t.indent = t.indent[:min(len(t.indent), max(width-1, 0))]
	t.shrink(width, minProseWidth, proseColumns())
	for _, name := range t.optional {
		if t.width() <= width {
			return
		}
		t.dropColumn(name)
		t.measure()
		t.shrink(width, minProseWidth, proseColumns())
	}
	t.shrink(width, minWidth, nil)
	for t.width() > width && len(t.widths) > 1 { // very narrow screen: keep the leftmost columns
		t.dropColumn(t.rows[0][len(t.rows[0])-1])
		t.measure()
		t.shrink(width, minWidth, nil)
	}
	t.shrink(width, 1, nil)
}

// width returns the width of the widest line.
func (t *table) width() int {
	all := len(t.indent) + gap*(len(t.widths)-1)
	for _, w := range t.widths {
		all += w
	}
	return all
}

// shrink narrows the widest of the named columns until the table fits or all have reached limit.
// Nil names selects every column.
func (t *table) shrink(width, limit int, names []string) {
	for over := t.width() - width; over > 0; over = t.width() - width {
		widest := -1
		for i, w := range t.widths {
			if (names == nil || slices.Contains(names, t.rows[0][i])) && w > limit && (widest < 0 || w > t.widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			return
		}
		t.widths[widest]--
	}
}

// dropColumn removes a column, unless it is the only one.
func (t *table) dropColumn(name string) {
	i := slices.Index(t.rows[0], name)
	if i < 0 || len(t.rows[0]) == 1 {
		return
	}
	for n, row := range t.rows {
		if i < len(row) {
			t.rows[n] = slices.Delete(row, i, i+1)
		}
	}
}

func (t *table) text() string {
	var b strings.Builder
	for n, row := range t.rows {
		var line strings.Builder
		padding := len(t.indent)
		for i, cell := range row {
			cell = ruler().Truncate(cell, t.widths[i], ellipsis)
			line.WriteString(strings.Repeat(" ", padding))
			line.WriteString(t.coloured(n, t.rows[0][i], cell))
			padding = t.widths[i] - ruler().StringWidth(cell) + gap
		}
		b.WriteString(line.String() + "\n")
	}
	return b.String()
}

func (t *table) coloured(row int, head, cell string) string {
	switch {
	case !t.colour:
		return cell
	case row == 0:
		return bold + cell + reset
	default:
		return Paint(head, cell)
	}
}
