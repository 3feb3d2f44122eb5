package proxylist

import (
	"net/netip"
	"regexp"
	"strings"
)

// This file joins the lines of a row whose quoted cell has line breaks, as a note in a spreadsheet often does.
//
// A CSV reader cannot be left to do that. To it, a stray quote opens a cell and another one a hundred rows later closes
// it, so the proxies between them would vanish without a word. Lines are therefore joined only if together they are one
// row, and do not seem to be several. Otherwise each is read alone, and a stray quote costs only its own row.
//
// The price is that a note must not contain a whole row of the table. And if a note starts with a separator, a quote or
// a line break, on the row of a stray quote or the next one, both rows may be skipped.

// maxHeldBytes bounds the search for a closing quote. It is well above maxLineBytes, so that a row whose note is too
// long is skipped for that reason.
const maxHeldBytes = 64 << 10

// quotedCell matches a well-formed quoted cell at the start of a text.
var quotedCell = regexp.MustCompile(`^ *"(?:[^"]|"")*"`)

// heldLines is a line that leaves a quote open, and the lines that have followed it.
type heldLines struct {
	first int // the number of the first line
	lines []string
	bytes int
}

func (h *heldLines) add(number int, line string) {
	if len(h.lines) == 0 {
		h.first = number
	}
	h.lines = append(h.lines, line)
	h.bytes += len(line) + len("\n")
}

// feed passes a line on to read, or holds it until it is known whether the line is a part of a row.
func (r *reader) feed(number int, line string) error {
	// In CSV, only the first and the last line of such a row have an odd number of quotes.
	hasOddQuotes := strings.Count(line, `"`)%2 == 1

	if len(r.held.lines) > 0 {
		if !hasOddQuotes && r.held.bytes < maxHeldBytes {
			r.held.add(number, line)
			return nil
		}
		parts := append(r.held.lines, line)
		if hasOddQuotes && r.areOneRow(parts) {
			first := r.held.first
			r.held = heldLines{}
			return r.read(first, strings.Join(parts, "\n"))
		}
		if err := r.releaseHeld(); err != nil {
			return err
		}
	}

	if hasOddQuotes && !strings.HasPrefix(trim(line), "#") {
		r.held.add(number, line)
		return nil
	}
	return r.read(number, line)
}

// releaseHeld reads each held line alone.
func (r *reader) releaseHeld() error {
	held := r.held
	r.held = heldLines{}
	for i, line := range held.lines {
		if err := r.read(held.first+i, line); err != nil {
			return err
		}
	}
	return nil
}

// areOneRow reports whether some lines are a single row or header.
func (r *reader) areOneRow(parts []string) bool {
	proxies := 0
	for _, part := range parts {
		isInsideCell := !strings.Contains(strings.ReplaceAll(part, `""`, ""), `"`)
		if isInsideCell && r.isEntry(part) {
			return false
		}
		if r.seemsToHaveProxy(part) {
			proxies++
		}
		if proxies > 1 {
			return false
		}
	}

	row := unwrap(strings.Join(parts, "\n"))
	if r.header != nil {
		// A row with another fault is still one row, and is then skipped once and for that fault.
		cells, err := splitCells(row, r.header.separator)
		if err == nil && len(cells) == len(r.header.names) {
			return true
		}
	}
	isHeader := proxies == 0 && findHeader(row, r.scheme) != nil
	return isHeader || r.isEntry(row)
}

func (r *reader) isEntry(line string) bool {
	trial := *r // parseEntry changes its reader
	_, err := trial.parseEntry(unwrap(line))
	return err == nil
}

// seemsToHaveProxy reports whether a line would have a proxy's address if its stray quotes were removed.
func (r *reader) seemsToHaveProxy(line string) bool {
	h := r.header
	if h == nil {
		bare := strings.ReplaceAll(line, `"`, "")
		cells, _ := findColumns(bare, false)
		return cells != nil || r.isEntry(bare)
	}

	cells := splitDespiteQuotes(line, h.separator)
	if !r.hasAddressCells(h, cells) {
		return false
	}
	// That alone is not enough. In a note, "May, 2027" is a host and a port too.
	_, err := netip.ParseAddr(cells[h.column(roleHost)])
	hasIP := err == nil
	return hasIP || len(cells) >= len(h.names)
}

// splitDespiteQuotes is splitCells for a line that may have stray quotes. It drops all quotes.
func splitDespiteQuotes(line string, separator rune) (cells []string) {
	for hasMore := true; hasMore; {
		if separator == ' ' {
			line = strings.TrimLeft(line, " ")
		}
		quoted := quotedCell.FindString(line)
		after := line[len(quoted):]
		if after != "" && !strings.HasPrefix(after, string(separator)) {
			quoted = ""
		}
		var unquoted string
		unquoted, line, hasMore = strings.Cut(line[len(quoted):], string(separator))
		cells = append(cells, trim(strings.ReplaceAll(quoted+unquoted, `"`, "")))
	}
	return cells
}
