//go:build tools

package run

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// lenientLoop fetches the URLs that follow it, and goes on after an error, as most crawlers do.
var lenientLoop = []string{
	"--", "sh", "-c", `for url; do curl --silent --fail --max-time "${TIMEOUT:-60}" "$url"; done; true`, "sh",
}

// missing returns the causes in the run's list, by URL.
func (r *started) missing() map[string]string {
	t := r.folder.T
	t.Helper()
	causes := map[string]string{}
	for line := range strings.Lines(r.folder.Read(r.missingFile)) {
		var page struct{ URL, Cause string }
		require.NoError(t, json.Unmarshal([]byte(line), &page))
		require.NotContains(t, causes, page.URL)
		causes[page.URL] = page.Cause
	}
	return causes
}

// requireListed requires that r lists exactly those of some pages that its command has not printed, and that the site
// has served all others.
func (s *sites) requireListed(r *started, host string, pages []string) (missing map[string]string) {
	s.t.Helper()
	missing = r.missing()
	printed := pageBody.FindAllString(r.Log.String(), -1)
	for i, page := range pages {
		_, isListed := missing[page]
		require.Equal(s.t, !slices.Contains(printed, fmt.Sprint("page ", i)), isListed, page)
		parsed, err := url.Parse(page)
		require.NoError(s.t, err)
		wasServed := slices.ContainsFunc(s.visits(host), func(v visit) bool {
			return v.path == parsed.Path && v.status == http.StatusOK
		})
		require.True(s.t, isListed || wasServed, page)
	}
	return missing
}

func TestMissing_ListsWhatDeadExitsHaveCostForTheNextRunToFetch(t *testing.T) {
	t.Parallel()
	const host = "partial.invalid"
	s := startSites(t, host)
	f := s.newFolder()
	f.Setenv("TIMEOUT", 8)
	inbox := f.newInbox()
	urls := s.urls(host, 6)
	disallowed, pages := urls[0], urls[1:]
	notFound := pages[0] + "-not-found"

	r := f.start(slices.Concat(lenientLoop, []string{disallowed, notFound}, pages)...)
	r.awaitOutput("page 2")
	for _, squid := range s.squids {
		squid.Kill()
	}
	summary := r.awaitExit(123)
	require.Zero(t, *summary.CommandExitCode)
	missing := s.requireListed(r, host, pages)
	require.Equal(t, "noExit", missing[pages[5]])
	require.NotContains(t, missing, disallowed)
	require.NotContains(t, missing, notFound)
	require.Equal(t, len(missing), summary.Missing.ByFleet)
	require.Empty(t, summary.Missing.Incomplete)
	alert := inbox.take()
	require.Regexp(t, `exited with 123\n\d pages are missing; --max-missing`, alert)
	require.NotContains(t, alert, "/pages/")

	for _, squid := range s.squids {
		squid.Start()
	}
	// The manual of 0.10.0 has this command, so it must keep working.
	const refetch = "jq -r .url missing.jsonl | wget --force-directories --input-file=-"
	require.NoError(t, os.Rename(f.Path(r.missingFile), f.Path("missing.jsonl")))
	visitsBefore := len(s.visits(host))
	f.start("--missing", "missing.jsonl", "--", "sh", "-c", refetch).awaitExit(0)
	require.Empty(t, f.Read("missing.jsonl"))
	fetched := slices.DeleteFunc(s.visits(host)[visitsBefore:], func(v visit) bool { return v.path == "/robots.txt" })
	require.Len(t, fetched, len(missing))
}

func TestMissing_ListsThePageOfADeadHostOnce(t *testing.T) {
	t.Parallel()
	const host = "alive.invalid"
	s := startSites(t, host, "dead.invalid")
	pages := s.urls(host, 3)[1:]
	dead := fmt.Sprintf("https://dead.invalid:%d/", fleettest.Port(t))
	r := s.newFolder().start(slices.Concat(lenientLoop, pages, []string{dead, dead})...)
	require.Zero(t, r.awaitExit(123).Missing.ByFleet)
	require.Equal(t, map[string]string{dead: "unreachable"}, s.requireListed(r, host, pages))
}

func TestMissing_ListsWhatAKilledWorkerHasTakenWithIt(t *testing.T) {
	t.Parallel()
	const host = "killed.invalid"
	s := startSites(t, host)
	s.write("root/robots.txt", "User-agent: *\nCrawl-delay: 100\n")
	f := s.newFolder()
	pages := s.urls(host, 3)[1:]
	// The first request takes the only turn. When the third gives up, the worker has told the run of the second.
	const script = `curl -s "$0"; curl -s "$1" & curl -s --max-time 5 "$2"; echo "gave up"; wait`
	r := f.start(slices.Concat([]string{"--", "sh", "-c", script}, pages)...)
	r.awaitOutput("gave up")
	f.killWorker()

	summary := r.awaitExit(123)
	require.Equal(t, "cut", s.requireListed(r, host, pages)[pages[1]])
	require.Equal(t, []string{"workerDied"}, summary.Missing.Incomplete)
}

func TestMissing_IsCalledIncompleteInTunnels(t *testing.T) {
	t.Parallel()
	const host = "hidden.invalid"
	s := startSites(t, host)
	f := s.newFolder()
	f.Setenv("CURL_CA_BUNDLE", f.Path("site-root.pem"))
	r := f.start(slices.Concat([]string{"--no-intercept"}, lenientLoop, s.urls(host, 2)[1:])...)
	require.Equal(t, []string{"tunnels"}, r.awaitExit(0).Missing.Incomplete)
	require.Contains(t, r.Log.String(), "The list of missing pages is not exact")
}
