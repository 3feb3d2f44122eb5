package plaintext_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

func TestRefusal_KeepsTheReasonAndHidesTheURL(t *testing.T) {
	t.Parallel()
	secret, err := url.Parse("https://ann:pw@hooks.test/api/webhooks/Xy7Qk29LmZp4Rt/gr%C3%BCn?token=k3y%2Bz9&bare5ecret")
	require.NoError(t, err)
	for body, want := range map[string]string{
		"channel_is_archived\n":                    "channel_is_archived",
		"invalid_token":                            "invalid_token",
		`{"message": "Unknown Webhook"}`:           `{"message": "Unknown Webhook"}`,
		"no /api/webhooks/Xy7Qk29LmZp4Rt":          "no /***/***/***",
		"no %2FXY7QK29LMZP4RT":                     "no %***",
		"no Xy7Qk29Lm...":                          "no ***...",
		"no grün or k3y+z9 or bare5ecret":          "no *** or ***+*** or ***",
		"ann:pw is YW5uOnB3":                       "***:*** is ***",
		"<head><title>x</title></head><b>Gone</b>": "Gone",
		strings.Repeat("ü", 200):                   strings.Repeat("ü", 160) + "…",
	} {
		require.Equal(t, want, plaintext.Refusal(strings.NewReader(body), secret))
	}
	require.NotRegexp(t, "[\x1b\n]", plaintext.Refusal(strings.NewReader("a\x1b[2J\nb"), secret))
}

func TestSplitFix_UndoesJoinFix(t *testing.T) {
	t.Parallel()
	cause, fix := plaintext.SplitFix(plaintext.JoinFix("it said a; b", "do c; then d"))
	require.Equal(t, []string{"it said a, b", "do c; then d"}, []string{cause, fix})
	require.Equal(t, "no fix", plaintext.JoinFix("no fix", ""))
}
