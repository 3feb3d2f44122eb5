package plaintext

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCodeSpan_CannotBeEndedByItsText(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                        "",
		"grant a/*/b/* to <USER>": "`grant a/*/b/* to <USER>`",
		"one\n\n# two":            "`one # two`",
		"`a` and ``b``":           "``` `a` and ``b`` ```",
	} {
		require.Equal(t, want, CodeSpan(text))
	}
}
