package proxylist

import (
	"iter"
	"slices"
	"strings"
)

// Labels are the cells of an entry's label columns. A map for each entry would take more memory
// than the rest of the entry, and could not tell an empty cell from a missing column.
type Labels struct {
	columns []string // folded; shared by the rows below one header
	cells   string   // one for each column, separated by line feeds
	repeat  *Labels  // of another row with the same proxy
}

func newLabels(columns, cells []string) *Labels {
	if len(columns) == 0 {
		return nil
	}
	return &Labels{columns: columns, cells: strings.Clone(strings.Join(cells, "\n"))}
}

func (l *Labels) hasColumn(column string) bool { return l != nil && slices.Contains(l.columns, column) }

// values yields the cells of a column that are not empty. A header may name a column twice.
func (l *Labels) values(column string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if l == nil {
			return
		}
		cell, rest := "", l.cells
		for _, name := range l.columns {
			if cell, rest, _ = strings.Cut(rest, "\n"); name == column && cell != "" && !yield(cell) {
				return
			}
		}
	}
}

// get returns the last value of a column, or "".
func (l *Labels) get(column string) (value string) {
	for cell := range l.values(column) {
		value = cell
	}
	return value
}

// addRepeat records the labels of a later row with the same proxy, so that exclusions apply to them too.
func (l *Labels) addRepeat(other *Labels) {
	if l != nil && other != nil && !l.sameRow(other) {
		other.repeat = l.repeat
		l.repeat = other
	}
}

func (l *Labels) sameRow(other *Labels) bool {
	return l.cells == other.cells && slices.Equal(l.columns, other.columns)
}

func (l *Labels) equal(other *Labels) bool {
	for l != nil && other != nil && l.sameRow(other) {
		l, other = l.repeat, other.repeat
	}
	return l == nil && other == nil
}
