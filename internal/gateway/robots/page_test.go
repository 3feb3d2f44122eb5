package robots

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParse_TellsAnotherPageFromAFileWithoutRules(t *testing.T) {
	for text, isPage := range map[string]bool{
		"":                                   false,
		"\n# nothing is disallowed\n":        false,
		"Sitemap: https://a.example/map.xml": false,
		"<pre>\nUser-agent: *\nAllow: /":     false,
		"<!doctype html><p>Are you human?":   true,
		"Access denied":                      true,
		`{"error": "blocked"}`:               true,
	} {
		require.Equal(t, isPage, Parse(text, "").IsPage(), text)
	}
}
