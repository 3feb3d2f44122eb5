//go:build tools

package run

import (
	"encoding/json"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestWindDown_LetsScrapySaveItsCrawlAndResumeIt(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		mode   string
		flags  []string
		signal syscall.Signal // 0 leaves the end to --timeout
		code   int
	}{
		"timeout":            {mode: "alone", flags: []string{"--timeout", "45s"}, code: 124},
		"signal":             {mode: "alone", signal: syscall.SIGINT, code: 130},
		"signal, middleware": {mode: "middleware", signal: syscall.SIGTERM, code: 143},
		"signal, tunnels":    {mode: "alone", flags: []string{"--no-intercept"}, signal: syscall.SIGTERM, code: 143},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const host = "slow.invalid"
			const scrapyConcurrency = 16
			s := startSites(t, host)
			s.write("root/robots.txt", "User-agent: *\nCrawl-delay: 10\n")
			f := s.newFolder()
			f.Setenv("PYTHONPATH", fleettest.RepoPath(t, "api/client/scrapy"))
			urls := s.urls(host, 24)[1:]
			spider := fleettest.RepoPath(t, "testsuite/integration/run/testdata/resuming_spider.py")
			command := []string{"--", debianPython, spider, row.mode}

			first := f.start(slices.Concat(row.flags, command, []string{"first.json"}, urls)...)
			if row.signal != 0 {
				first.awaitOutput("got a page")
				require.NoError(t, syscall.Kill(first.pid, row.signal))
			}
			ended := first.awaitExit(row.code)
			require.Zero(t, *ended.CommandExitCode)
			require.Empty(t, ended.Total.Failures)
			require.NotContains(t, first.Log.String(), "given up")
			before := f.urlsInFeed("first.json")
			require.Less(t, len(before), scrapyConcurrency, "Scrapy had to wait for all its requests")

			f.Edit("egressfleet.yaml", `{match: "*",`, `{match: "*", robots: ignore,`) // which only saves time
			f.start(slices.Concat(command, []string{"second.json"}, urls)...).awaitExit(0)
			require.ElementsMatch(t, urls[1:], slices.Concat(before, f.urlsInFeed("second.json")))
		})
	}
}

func (f *folder) urlsInFeed(name string) (urls []string) {
	f.T.Helper()
	var items []struct{ URL string }
	require.NoError(f.T, json.Unmarshal([]byte(f.Read(name)), &items))
	for _, item := range items {
		urls = append(urls, item.URL)
	}
	return urls
}
