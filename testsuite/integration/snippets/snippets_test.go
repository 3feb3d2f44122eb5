package snippets

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestRead_ParsesMarkers(t *testing.T) {
	t.Parallel()
	const text = `# A page

With curl:

<!-- snippet: curl -->
~~~sh
curl -s a

curl -s b
~~~

~~~text
the output
~~~

With Scrapy. Not run by our tests.

<!-- snippet: scrapy, not run -->
~~~python
import scrapy
~~~
`
	got, err := Read(strings.ReplaceAll(text, "~~~", fence))
	require.NoError(t, err)
	require.Equal(t, []Snippet{
		{Name: "curl", Run: true, Text: "curl -s a\n\ncurl -s b\n"},
		{Name: "scrapy", Text: "import scrapy\n"},
	}, got)
}

func TestRead_RejectsInvalidMarkers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ text, wantErr string }{
		"no marker":        {"~~~sh\na\n~~~\n", "line 1: block without a marker"},
		"detached output":  {"<!-- snippet: a -->\n~~~\n~~~\nProse.\n~~~text\n~~~\n", "line 5: block without a marker"},
		"detached marker":  {"<!-- snippet: a -->\n\n~~~sh\na\n~~~\n", "line 2: marker \"a\" must directly precede"},
		"marker only":      {"<!-- snippet: a -->", "unterminated block"},
		"open fence":       {"<!-- snippet: a -->\n~~~sh\na\n", "unterminated block"},
		"duplicate name":   {"<!-- snippet: a -->\n~~~\n~~~\n<!-- snippet: a -->\n~~~\n~~~\n", "duplicate marker"},
		"malformed marker": {"<!-- snippet: a, not-run -->\n~~~\n~~~\n", "invalid marker"},
		"missing notice":   {"Scrapy.\n\n<!-- snippet: a, not run -->\n~~~\n~~~\n", "disagree"},
		"wrong notice":     {"Curl. Not run by our tests.\n\n<!-- snippet: a -->\n~~~\n~~~\n", "disagree"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := Read(strings.ReplaceAll(c.text, "~~~", fence))
			require.ErrorContains(t, err, c.wantErr)
		})
	}
}

const discoveryGuide, gatewayGuide = "docs/guides/using-proxies.md", "docs/guides/gateway.md"

func TestGuide_MarksEverySnippet(t *testing.T) {
	t.Parallel()
	for _, page := range []string{discoveryGuide, gatewayGuide} {
		require.True(t, slices.ContainsFunc(loadSnippets(t, page), func(s Snippet) bool { return s.Run }), page)
	}
}

func loadSnippets(t testing.TB, page string) []Snippet {
	t.Helper()
	all, err := Read(fleettest.ReadRepoFile(t, page))
	require.NoError(t, err)
	return all
}
