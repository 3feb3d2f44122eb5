//go:build tools

package cli

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/terminal"
	"github.com/egressfleet/egressfleet/testsuite/harness/browser"
)

// screenshotDir is ignored by git.
const screenshotDir = "../../../bin/pictures"

const screenshotCommands = `$ egressfleet get -A -o wide
$ egressfleet explain paris-2
$ egressfleet apply -f proxies/ --dry-run
`

// pageTemplate imitates a terminal in the status page's dark colours.
const pageTemplate = `<!DOCTYPE html><html lang="en"><meta charset="utf-8"><title>egressfleet</title><style>
body { margin: 0; background: #11151a; color: #dfe5ec }
pre { margin: 0; padding: 20px 24px; font: 14px/1.45 "DejaVu Sans Mono", monospace; display: inline-block }
.s1 { font-weight: 700 } .s31 { color: #ff8a80 } .s32 { color: #6fd08c } .s33 { color: #f2c14e }
.typed { color: #8ab4f8 }
</style><pre>%s</pre></html>`

var ansiCode = regexp.MustCompile("\x1b\\[([0-9]*)m")

// ansiToHTML converts the escape codes that package terminal uses.
func ansiToHTML(text string) string {
	var all strings.Builder
	for line := range strings.Lines(html.EscapeString(text)) {
		if strings.HasPrefix(line, "$ ") {
			line = `<span class="typed">` + strings.TrimSuffix(line, "\n") + "</span>\n"
		}
		all.WriteString(ansiCode.ReplaceAllStringFunc(line, func(escape string) string {
			if number := ansiCode.FindStringSubmatch(escape)[1]; number != "0" {
				return `<span class="s` + number + `">`
			}
			return "</span>"
		}))
	}
	return fmt.Sprintf(pageTemplate, all.String())
}

func TestScreenshot_FitsAndHasColours(t *testing.T) {
	t.Parallel()
	markup := ansiToHTML(transcript(t, screenshotCommands, terminal.Screen{Width: 110, Colour: true}))
	require.NotContains(t, markup, "\x1b", "unconverted escape code")
	for _, want := range []string{`<span class="s32">Running`, `<span class="s33">Pending`, `<span class="s31">`} {
		require.Contains(t, markup, want)
	}
	require.Equal(t, strings.Count(markup, "<span"), strings.Count(markup, "</span"))
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = io.WriteString(w, markup)
	}))
	t.Cleanup(page.Close)
	w, closeBrowser, err := browser.Open(t.Context(), browser.Options{Width: 990, Height: 300})
	require.NoError(t, err)
	t.Cleanup(closeBrowser)
	require.NoError(t, w.Navigate(page.URL))
	overflow, err := browser.Eval[float64](w, "document.documentElement.scrollWidth - innerWidth")
	require.NoError(t, err)
	require.LessOrEqual(t, overflow, 0.0, "the terminal is wider than the picture")
	require.NoError(t, w.Screenshot(screenshotDir, "cli", true))
}
