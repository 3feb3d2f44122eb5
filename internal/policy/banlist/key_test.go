package banlist_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/policy/banlist"
)

func TestKey_KeepsItsStoredForm(t *testing.T) {
	at := time.Unix(1700000000, 5)
	for text, key := range map[string]banlist.Key{
		"203.0.113.7":                  {Kind: banlist.Exit, Name: "203.0.113.7"},
		"static-0a1b":                  {Kind: banlist.Exit, Name: "static-0a1b"},
		"Zm9v-_@1700000000000000005":   {Kind: banlist.Session, Name: "Zm9v-_", At: at},
		"unpause:@1700000000000000005": {Kind: banlist.Unpause, At: at},
		"limit:@1700000000000000005+0": {Kind: banlist.Pause, At: at},
		"limit:2001:db8::7@1700000000000000005+1500": {
			Kind: banlist.Pause, Name: "2001:db8::7", At: at, RetryAfter: 1500 * time.Millisecond,
		},
	} {
		require.Equal(t, text, key.String())
		require.Equal(t, key, banlist.ParseKey(text))
		require.Equal(t, key.Kind == banlist.Exit, banlist.IsExit(text))
	}
}

func TestParseKey_TakesNoDamagedMessageForAnExit(t *testing.T) {
	for _, text := range []string{"@", "id@", "id@1+2", "unpause:@soon", "limit:@1", "limit:@+1", "limit:@1+x"} {
		require.Equal(t, banlist.Key{Kind: banlist.Malformed}, banlist.ParseKey(text), text)
	}
}
