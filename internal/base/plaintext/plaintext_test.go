package plaintext_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

func TestEscape(t *testing.T) {
	for text, want := range map[string]string{
		"Zürich 東京 👩\u200d💻\t\\n\n\ufffd": "Zürich 東京 👩\u200d💻\t\\n\n\ufffd",
		"\x1b[31m\r\b\a\x00\x7f":          `\u001b[31m\u000d\u0008\u0007\u0000\u007f`,
		"\u009b2J \x9b2J":                 `\u009b2J \x9b2J`,
		"\u202e\u2066\u200f\u061c\u2028":  `\u202e\u2066\u200f\u061c\u2028`,
	} {
		assert.Equal(t, want, plaintext.Escape(text))
	}
}

func TestEscapeExcept_KeepsOnlyTheGivenSequences(t *testing.T) {
	assert.Equal(t, "\\u0007\x1b[1ma\\u001b[2J\\u001b\x1b[0m\\u000d",
		plaintext.EscapeExcept("\a\x1b[1ma\x1b[2J\x1b\x1b[0m\r", "\x1b[1m", "\x1b[0m"))
}

func TestLines_DifferOnlyInControlCharacters(t *testing.T) {
	const text = " a\r\n\tb \x1b[2J\n"
	assert.Equal(t, "a b \x1b[2J", plaintext.CollapseSpace(text))
	assert.Equal(t, `a b \u001b[2J`, plaintext.OneLine(text))
	assert.Equal(t, "a b \ufffd[2J", plaintext.PrintableLine(text))
}
