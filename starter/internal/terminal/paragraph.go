package terminal

import (
	"regexp"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// unbroken matches a word, in which a phrase in double quotes counts as one character. Such a phrase is usually a
// command, and a shell would run the first half of one that is pasted with a line break.
var unbroken = regexp.MustCompile(`(?:"[^" ][^"]*"|[^ ])+`)

// Paragraph wraps text at width cells, with head as a hanging indent. A word or a quoted phrase
// that is longer than the width gets its own line.
func (s Screen) Paragraph(head, text string, width int) string {
	indent := strings.Repeat(" ", ruler().StringWidth(head))
	line, used := head, len(indent)
	empty := true
	var b strings.Builder
	for _, word := range unbroken.FindAllString(plaintext.CollapseSpace(text), -1) {
		word = plaintext.Escape(word)
		cells := ruler().StringWidth(word)
		if !empty && used+1+cells > width {
			b.WriteString(line + "\n")
			line, used, empty = indent, len(indent), true
		}
		if !empty {
			line, used = line+" ", used+1
		}
		line, used, empty = line+word, used+cells, false
	}
	return b.String() + line + "\n"
}
