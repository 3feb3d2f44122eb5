package proxylist

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// This file makes the header that an error suggests for a line with further columns. It has the line's separator and a
// name for each cell, so that it works as it is. It has none of the line's text.

// maxExampleColumns keeps the error short for a line of prose.
const maxExampleColumns = 20

var (
	countryCell = regexp.MustCompile(`^[A-Z]{2}$`)
	schemeCell  = regexp.MustCompile(`^(?i:https?|socks[45]h?)$`)
)

// explainFurtherCells returns nil unless line is a whole proxy, such as host:port, followed by further columns.
func (p parser) explainFurtherCells(line string) error {
	for _, separator := range columnSeparators {
		cells, err := splitCells(line, separator)
		if err != nil || len(cells) < 2 || len(cells) > maxExampleColumns {
			continue
		}
		e, err := p.parseLine(cells[0])
		if err != nil {
			continue
		}
		if slices.ContainsFunc(cells[1:], p.isNotColumn) {
			return nil
		}

		hasLogin := e.User+e.Password != ""
		names := append([]string{"host:port"}, guessNames(cells[1:], !hasLogin)...)
		advice := adviseHeader(names, separator)
		if e.Password != "" && separator == ' ' && !strings.Contains(cells[0], "@") {
			return fmt.Errorf("%w; if the password contains a space, write the proxy as a URL with %%20", advice)
		}
		return advice
	}
	return nil
}

// isNotColumn reports whether a cell is a second proxy, a link or the start of a comment. A header would hide the
// first, and make a label of the second, which may hold an API key.
func (p parser) isNotColumn(cell string) bool {
	_, err := p.parseLine(cell)
	return err == nil || strings.Contains(cell, "://") || strings.HasPrefix(cell, "#")
}

// explainColumns is for a line whose first two cells are a host and a port.
func explainColumns(cells []string, separator rune) error {
	if len(cells) > maxExampleColumns {
		return errNeedsHeader
	}
	return adviseHeader(append([]string{"host", "port"}, guessNames(cells[addressColumns:], true)...), separator)
}

// guessNames names the cells that follow an address. It takes the first two adjacent ones that could be a login for
// that, because a password that is called a note would be shown as a label.
func guessNames(cells []string, mayHaveLogin bool) []string {
	names := make([]string, len(cells))
	for i, cell := range cells {
		switch {
		case countryCell.MatchString(cell):
			names[i] = "country"
		case schemeCell.MatchString(cell):
			names[i] = "type" // see schemeOfType
		case cell == "":
			names[i] = "note"
		}
	}
	for i := range names {
		if mayHaveLogin && i+1 < len(names) && names[i] == "" && names[i+1] == "" {
			names[i] = "user"
			names[i+1] = "password"
			mayHaveLogin = false
		}
		names[i] = cmp.Or(names[i], "note")
	}
	return names
}

func adviseHeader(names []string, separator rune) error {
	example := fmt.Sprintf("%q", strings.Join(names, string(separator)))
	if separator == '\t' { // logs and terminals do not keep a tab
		example = fmt.Sprintf("%q with a tab in place of each comma", strings.Join(names, ","))
	}
	return fmt.Errorf("%w, such as %s", errUnnamedColumns, example)
}
