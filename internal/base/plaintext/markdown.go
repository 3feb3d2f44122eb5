package plaintext

import "strings"

// CodeSpan returns Markdown that shows text as it is, on one line. It is not for the cell of a table.
//
// Backslashes would not do. Renderers differ in the characters that they let one escape, and some also turn a URL into
// a link, or two hyphens into a dash.
func CodeSpan(text string) string {
	text = OneLine(text)
	if text == "" {
		return ""
	}
	fence := "`"
	for strings.Contains(text, fence) {
		fence += "`"
	}
	if len(fence) > 1 { // the text may begin or end with a backtick
		text = " " + text + " "
	}
	return fence + text + fence
}
