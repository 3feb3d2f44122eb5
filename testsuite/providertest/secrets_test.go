package providertest

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestForms_MatchEveryEncoding(t *testing.T) {
	t.Parallel()
	for _, secret := range []string{"s3ntinel-ABCDEFGH", `pass"word\1`, "a\x00\xff\xfebcdefgh", "p@ss/w+rd=1"} {
		for offset := range 4 {
			payload := []byte(strings.Repeat("#", offset) + secret + "\n")
			quotedJSON, err := json.Marshal(string(payload))
			require.NoError(t, err)
			bytesJSON, err := json.Marshal(payload)
			require.NoError(t, err)
			for name, output := range map[string]string{
				"%s": string(payload), "%q": fmt.Sprintf("%q", payload), "%x": fmt.Sprintf("%x", payload),
				"%X": fmt.Sprintf("%X", payload), "%v": fmt.Sprintf("%v", payload), "%#v": fmt.Sprintf("%#v", payload),
				"JSON string": string(quotedJSON), "JSON bytes": string(bytesJSON),
				"base64":          base64.StdEncoding.EncodeToString(payload),
				"base64 for URLs": base64.URLEncoding.EncodeToString(payload),
				"hex":             hex.EncodeToString(payload),
				"a query":         url.QueryEscape(string(payload)), "a path": url.PathEscape(string(payload)),
				"a log line":          logged(t, slog.String("body", string(payload))),
				"a log line of bytes": logged(t, slog.Any("body", payload)),
			} {
				found := slices.ContainsFunc(forms([]byte(secret)), func(f form) bool {
					return strings.Contains(output, f.text)
				})
				require.True(t, found, "%q after %d bytes, printed as %s: %s", secret, offset, name, output)
			}
		}
	}
}

func logged(t *testing.T, attr slog.Attr) string {
	t.Helper()
	w := new(capture)
	w.logger().LogAttrs(t.Context(), slog.LevelDebug-100, "x", attr)
	return w.output()
}

func TestForms_DoNotMatchOrdinaryOutput(t *testing.T) {
	t.Parallel()
	for _, form := range forms([]byte("hunter2")) {
		require.NotContains(t, "local create provider=here providerID=local/proxy-a cloudInitBytes=7", form.text, form.name)
		require.GreaterOrEqual(t, len(form.text), len("hunter2"), form.name)
	}
}
