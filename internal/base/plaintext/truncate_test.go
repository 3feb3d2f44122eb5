package plaintext_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

func TestTruncate_CutsBetweenRunes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ text, wantBytes, wantRunes string }{
		{"abc", "abc", "abc"},
		{"abcd", "abc…", "abc…"},
		{"äöü", "ä…", "äöü"},
		{"äöüß", "ä…", "äöü…"},
		{"a\xff", "a\xff", "a\uFFFD"},
	} {
		require.Equal(t, tt.wantBytes, plaintext.Truncate(tt.text, 3))
		require.Equal(t, tt.wantRunes, plaintext.TruncateRunes(tt.text, 3))
	}
}
