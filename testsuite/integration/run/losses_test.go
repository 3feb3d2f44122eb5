//go:build tools

package run

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLosses_HaveAFixThatWorksWhenItIsPasted(t *testing.T) {
	t.Parallel()
	const host = "shop.invalid"
	s := startSites(t, host)
	f := s.newFolder()
	store := serveAt(t, "127.0.0.9:0", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "stored") })
	upload := []string{"--", "curl", "--silent", s.urls(host, 1)[1], "--next", "--data", "item", "http://" + store}
	inbox := f.newInbox()

	lost := f.start(upload...).awaitExit(123)
	require.Len(t, lost.Warnings, 1)
	require.Contains(t, inbox.take(), "exited with 123\n1 page is missing")
	fix := regexp.MustCompile(`to 127.0.0.9, because the target is private; .* (--no-proxy) ([^ ;]+)`).
		FindStringSubmatch(lost.Warnings[0])
	require.NotNil(t, fix, lost.Warnings)
	fixed := f.start(slices.Concat(fix[1:], upload)...)
	fixed.awaitExit(0)
	require.Contains(t, fixed.Log.String(), "stored")
}

func TestSettings_ThatAreNotInForceAreNamed(t *testing.T) {
	t.Parallel()
	f := startSites(t, "unused.invalid").newFolder()
	up := f.StartFleet("up")
	defer up.Interrupt()
	f.Edit("egressfleet.yaml", "  sites:\n", "  sites:\n    - {match: \"*\", rate: 5}\n")
	warnings := f.start("--", "true").endWithoutPages().Warnings
	require.Regexp(t, `last good settings: .*merge the two`, warnings[len(warnings)-1])
}

func TestLosses_InTheQueueAreExplained(t *testing.T) {
	t.Parallel()
	const host = "hasty.invalid"
	s := startSites(t, host)
	f := s.newFolder()
	inbox := f.newInbox()
	hasty := []string{"--", "sh", "-c", `curl --silent --parallel --max-time 5 "$@"; true`, "sh"}
	pages := s.urls(host, 30)[1:]
	r := f.start(slices.Concat(hasty, pages)...)
	summary := r.awaitExit(123)
	require.Len(t, s.requireListed(r, host, pages), summary.Missing.ByFleet)
	// The overload may have been told during the crawl too.
	last := summary.Warnings[len(summary.Warnings)-1]
	// One turn begins at about the time that curl gives up, so that request may have been sent.
	const late = `(, including 1 whose turn came too late for the site's answer)?`
	require.Regexp(t, `^given up while waiting for a turn under the site's rate.* to hasty.invalid`+late+`; .*timeout`,
		last)
	require.Regexp(t, `exited with 123\n\d+ pages are missing`, inbox.take())
}

func TestLosses_OfAScraperWithABrowsersHeadersAreCounted(t *testing.T) {
	t.Parallel()
	const host = "copied.invalid"
	s := startSites(t, host)
	f := s.newFolder()
	copyClients(f)
	inbox := f.newInbox()
	urls := s.urls(host, 1)
	disallowed, page := urls[0], urls[1]

	summary := f.start("--", "node", "clients/clients.js", "copied", page, disallowed, disallowed).awaitExit(0)
	require.Equal(t, 1, summary.Served)
	require.Equal(t, 2, summary.Lost)
	require.Equal(t, 1, summary.ServedPages)
	require.Equal(t, 1, summary.RefusedPages)
	require.Empty(t, inbox.take())
}
