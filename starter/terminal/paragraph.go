package terminal

import (
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// Paragraph wraps text at width cells, with head as a hanging indent. A word longer than the
// width gets its own line.
func (s Screen) Paragraph(head, text string, width int) string {
	indent := strings.Repeat(" ", ruler().StringWidth(head))
	line, used := head, len(indent)
	empty := true
	var b strings.Builder
	for word := range strings.FieldsSeq(text) {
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
