// Package plaintext keeps untrusted text from controlling a terminal.
package plaintext

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape replaces control and bidirectional characters, except newline and tab, with \uXXXX, and
// invalid UTF-8 with \xXX. Escaping JSON does not change its meaning.
func Escape(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case r != '\n' && r != '\t' && unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteString(text[:size])
		}
		text = text[size:]
	}
	return b.String()
}

// EscapeExcept is Escape, but keeps the given escape sequences.
func EscapeExcept(text string, sequences ...string) string {
	var b strings.Builder
	for {
		i := strings.IndexByte(text, '\x1b')
		if i < 0 {
			return b.String() + Escape(text)
		}
		b.WriteString(Escape(text[:i]))
		written, size := Escape("\x1b"), 1
		for _, s := range sequences {
			if strings.HasPrefix(text[i:], s) {
				written, size = s, len(s)
			}
		}
		b.WriteString(written)
		text = text[i+size:]
	}
}

// Writer escapes what it writes to W. A write must not end inside a character.
type Writer struct{ W io.Writer }

func (w Writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.W, Escape(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
