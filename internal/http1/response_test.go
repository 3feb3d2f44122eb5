package http1

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzParseStatusLine_FollowsItsGrammar(f *testing.F) {
	grammar := regexp.MustCompile(`^[ \t\x{FEFF}]*(?i:HTTP)/([1-9](?:\.[0-9])?)[ \t]+([1-9][0-9][0-9])([^0-9].*)?$`)
	for _, line := range []string{
		"HTTP/1.1 200 OK", "\uFEFF http/2\t 404\tGone", "HTTP/1 200", "HTTP/1.0 200  OK", "HTTP/1.1 200OK", "HTTP/1.1",
		"HTTP/0.9 200", "HTTP/1. 200", "HTTP/11 200", "HTTP/1.x 200", "HTTP/1.1 020", "HTTP/1.1 20", "HTTP/1.1 2000",
		"ICY/1.0 200 OK", "",
	} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		line = oneLine(line)
		res, err := parseStatusLine(line)
		parts := grammar.FindStringSubmatch(line)
		if parts == nil {
			require.ErrorIs(t, err, errStatusLine)
			return
		}
		require.NoError(t, err)
		require.Equal(t, parts[2]+" "+strings.TrimPrefix(parts[3], " "), res.Status)
		require.Equal(t, parts[1] == "1" || parts[1] == "1.0", res.ProtoMinor == 0)
	})
}
