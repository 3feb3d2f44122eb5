package plaintext

import "strings"

// Truncate cuts text to maxBytes without splitting a rune, and marks the cut with an ellipsis. Workflows store its
// results, so they must not change.
func Truncate(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxBytes], "") + "…"
}

// TruncateRunes is Truncate for a limit on what a person reads, which is the same in every script. It also replaces
// invalid UTF-8.
func TruncateRunes(text string, maxRunes int) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if runes := []rune(text); len(runes) > maxRunes {
		return string(runes[:maxRunes]) + "…"
	}
	return text
}
