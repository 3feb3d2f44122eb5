package cli

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/starter/terminal"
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
			b.WriteString(layOutCode(code, paragraphHead.FindString(first)))
			used = min(len(code)+2, len(lines))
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

// layOutCode gives a code block helpIndent in place of the indent that it has in a list. It wraps no line, so that a
// reader can copy it.
func layOutCode(lines []string, indent string) string {
	var b strings.Builder
	for _, line := range lines {
		line = helpIndent + strings.TrimPrefix(line, indent)
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	return b.String()
}

// layOutTable writes each row as its first cell, followed by the others under the names of their columns.
func layOutTable(rows []string, width int) string {
	columns := cellsOf(rows[0])
	var records []string
	for _, row := range rows[min(2, len(rows)):] { // the second row only underlines the first
		var b strings.Builder
		for i, cell := range cellsOf(row) {
			switch {
			case i == 0:
				b.WriteString(wrapProse("", cell, width))
			case cell != "" && i < len(columns):
				b.WriteString(wrapProse(helpIndent, columns[i]+": "+cell, width))
			}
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
