package cli

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// helpWidth is the number of columns that any help may take. A topic takes fewer in a narrower terminal.
const helpWidth = 100

const helpIndent = "    "

var (
	// paragraphHead matches the indentation of a line, with its bullet or number if it starts an item of a list.
	paragraphHead = regexp.MustCompile(`^ *(?:- |\d+\. )?`)
	codeSpan      = regexp.MustCompile("`[^`]+`")
	// tableCell matches a cell with the bar that ends it. A bar in the cell's text has a backslash.
	tableCell = regexp.MustCompile(`((?:\\\||[^|])*)\|`)
)

// wrapFlagHelp makes the list of flags fit helpWidth, for root and every command below it.
func wrapFlagHelp(root *cobra.Command) {
	wrapped := fmt.Sprintf(".FlagUsagesWrapped %d ", helpWidth)
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages ", wrapped))
}

// layOutPage turns a page of the manual into text for a terminal of that width. The manual's lines are wider than a
// terminal, and a row of a table can have hundreds of characters. Only the Markdown that the manual uses is understood.
func layOutPage(page string, width int) string {
	var b strings.Builder
	for lines := strings.Split(strings.TrimSpace(page), "\n"); len(lines) > 0; {
		used := 1
		switch first := lines[0]; {
		case isFence(first):
			code := linesUntil(lines[1:], isFence)
			used = min(len(code)+2, len(lines))
			b.WriteString(layOutCode(lines[:used], paragraphHead.FindString(first)))
		case isTableRow(first):
			rows := linesUntil(lines, func(line string) bool { return !isTableRow(line) })
			b.WriteString(layOutTable(rows, width))
			used = len(rows)
		case strings.HasPrefix(first, "<!--"):
		case strings.TrimSpace(first) == "":
			b.WriteString("\n")
		default:
			used += len(linesUntil(lines[1:], endsParagraph))
			head := paragraphHead.FindString(first)
			text := strings.Join(lines[:used], " ")
			b.WriteString(wrapProse(head, text[len(head):], width))
		}
		lines = lines[used:]
	}
	return b.String()
}

// linesUntil returns the lines before the first one for which isEnd is true.
func linesUntil(lines []string, isEnd func(string) bool) []string {
	for i, line := range lines {
		if isEnd(line) {
			return lines[:i]
		}
	}
	return lines
}

func isFence(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "```") }

func isTableRow(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "|") }

func endsParagraph(line string) bool {
	isBlank := strings.TrimSpace(line) == ""
	startsItem := strings.TrimSpace(paragraphHead.FindString(line)) != ""
	return isBlank || startsItem || isFence(line) || isTableRow(line)
}

// layOutCode removes the indent that a code block has in a list. It changes nothing else, so that a reader can paste
// the code: an indent would break a here-document or a part of a YAML file. The fences set the block off instead.
func layOutCode(lines []string, indent string) string {
	var b strings.Builder
	for _, line := range lines {
		b.WriteString(strings.TrimPrefix(line, indent) + "\n")
	}
	return b.String()
}

// layOutTable writes each row as a record, with the name of its column before each cell.
func layOutTable(rows []string, width int) string {
	columns := cellsOf(rows[0])
	var records []string
	for _, row := range rows[min(2, len(rows)):] { // the second row only underlines the first
		var b strings.Builder
		for i, cell := range cellsOf(row) {
			if cell == "" || i >= len(columns) {
				continue
			}
			indent := helpIndent
			if i == 0 {
				indent = ""
			}
			b.WriteString(wrapProse(indent, columns[i]+": "+cell, width))
		}
		records = append(records, b.String())
	}
	return strings.Join(records, "\n")
}

func cellsOf(row string) (cells []string) {
	row = strings.TrimPrefix(strings.TrimSpace(row), "|")
	for _, match := range tableCell.FindAllStringSubmatch(row, -1) {
		cell := strings.ReplaceAll(match[1], `\|`, "|")
		cells = append(cells, strings.TrimSpace(cell))
	}
	return cells
}

// wrapProse wraps text with head as a hanging indent. A code span stays on one line if it fits on one.
func wrapProse(head, text string, width int) string {
	const keptSpace = "␣" // stands for a space at which Paragraph must not break
	const punctuation = 2 // may follow a span, as in "`a b`)."

	text = strings.Join(strings.Fields(text), " ")
	text = codeSpan.ReplaceAllStringFunc(text, func(span string) string {
		if len(head)+len(span)+punctuation > width {
			return span
		}
		return strings.ReplaceAll(span, " ", keptSpace)
	})
	wrapped := terminal.Screen{}.Paragraph(head, text, width)
	return strings.ReplaceAll(wrapped, keptSpace, " ")
}
