package plaintext

import (
	"strings"
	"unicode"
)

// CollapseSpace trims text, and replaces each run of white space, including newlines, with one space.
func CollapseSpace(text string) string { return strings.Join(strings.Fields(text), " ") }

// OneLine collapses white space and escapes control characters, so that text fits in a table row or a message.
func OneLine(text string) string { return Escape(CollapseSpace(text)) }

// PrintableLine is like OneLine, but replaces each unprintable character with U+FFFD, which takes one column.
func PrintableLine(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, CollapseSpace(text))
}
