//go:build tools

package run

import (
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// startCounter starts a site that answers with the number of the request, so each answer shows when it was given.
// The path /status/N has that status.
func startCounter(t *testing.T) *testsite.Site {
	var count int
	return testsite.StartOwn(t, func(w http.ResponseWriter, req *http.Request, v testsite.Visit) {
		_, _ = io.Copy(io.Discard, req.Body)
		count++
		if status, err := strconv.Atoi(strings.TrimPrefix(v.Path, "/status/")); err == nil {
			w.WriteHeader(status)
		}
		_, _ = fmt.Fprintln(w, count)
	})
}

// shellOn returns the end of a run's arguments. Shells on different sites are different commands.
func shellOn(site *testsite.Site) []string {
	return []string{"--no-proxy", "", "--", "bash", "-s", site.Secure.URL}
}

// startShellOn starts a shell with --resume, in which "get PATH [FLAG...]" prints the site's answer.
func (f *folder) startShellOn(site *testsite.Site, flags ...string) *started {
	f.T.Helper()
	r := f.start(slices.Concat(resumeFlags, flags, shellOn(site))...)
	r.ask(`site=$1; get() { curl -s "$site$1" "${@:2}"; }`)
	return r
}

// answers returns what a line prints in a run's shell, with a space between the answers.
func (r *started) answers(line string) string {
	r.folder.T.Helper()
	return strings.Join(strings.Fields(r.ask(line)), " ")
}

// fail ends a run's shell so that its crawl is unfinished.
func (r *started) fail() summary {
	r.folder.T.Helper()
	r.tell("exit 1")
	return r.awaitExit(1)
}

// runAndFail returns the answers to a line in a shell of its own.
func (f *folder) runAndFail(site *testsite.Site, line string, flags ...string) string {
	f.T.Helper()
	r := f.startShellOn(site, flags...)
	answers := r.answers(line)
	r.fail()
	return answers
}

func TestResume_GivesAnAnswerOnlyToTheSameRequest(t *testing.T) {
	t.Parallel()
	f := startResumeFleet(t)

	f.subtest("what is compared", func(t *testing.T, f *folder) {
		site := startCounter(t)
		rows := []struct {
			first, second string
			isSame        bool
		}{
			{"get /post -d a", "get /post -d a", true},
			{"get /referer -e https://a.invalid", "get /referer -e https://b.invalid", true},
			{"get /trace -H 'Traceparent: 1'", "get /trace -H 'Traceparent: 2'", true},
			{"get /browser -A 'Mozilla/5.0 (X11)'", "get /browser -A 'Mozilla/5.0 (Windows)'", true},
			{"get /form -F a=1", "get /form -F a=1", true}, // curl draws a boundary each time
			{"get /protocol --http1.1", "get /protocol --http2", true},
			{"get /order -b 'a=1; b=2'", "get /order -b 'b=2; a=1'", true},
			{"get /status/404", "get /status/404", true},

			{"get '/query?a'", "get '/query?b'", false},
			{"get /method -d a", "get /method -d a -X PUT", false},
			{"get /body -d a", "get /body -d b", false},
			{"get /field -F a=1", "get /field -F a=2", false},
			{"get /cookie -b store=a", "get /cookie -b store=b", false},
			{"get /no-cookie -b store=a", "get /no-cookie", false},
			{"get /language -H 'Accept-Language: de'", "get /language -H 'Accept-Language: fr'", false},
			{"get /bot -A ShopBot", "get /bot -A OtherBot", false},
			{"get /range -r 0-", "get /range -r 1-", false},
			{"get /scheme", "curl -s " + site.Plain.URL + "/scheme", false},
			{"seq 1000000 | get /long --data-binary @-", "seq 1000001 | get /long --data-binary @-", false},
			{"get /status/500", "get /status/500", false},
			{"get /status/401", "get /status/401", false},
			{"get /status/403", "get /status/403", false},
		}
		var saved []string
		first := f.startShellOn(site)
		for _, row := range rows {
			saved = append(saved, first.ask(row.first))
		}
		first.fail()
		require.Equal(t, len(rows), site.VisitCount())

		second := f.startShellOn(site)
		for i, row := range rows {
			want := strconv.Itoa(site.VisitCount() + 1)
			if row.isSame {
				want = saved[i]
			}
			require.Equal(t, want, second.ask(row.second), row.second)
		}
		second.fail()
	})

	f.subtest("the mark of an answer from disk", func(t *testing.T, f *folder) {
		site := startCounter(t)
		const line = `for version in 1.1 2; do
			get /$version --http$version -w '%{http_version} %header{proxy-status}\n'; done`
		require.NotContains(t, f.runAndFail(site, line), "resumed")
		require.Equal(t, "1 1.1 egressfleet; resumed 2 2 egressfleet; resumed", f.runAndFail(site, line))
	})

	f.subtest("each answer once and in order, across restarts", func(t *testing.T, f *folder) {
		site := startCounter(t)
		require.Equal(t, "1 2 3", f.runAndFail(site, "get /job; get /job; get /job"))

		r := f.startShellOn(site)
		require.Equal(t, "1", r.answers("get /job"))
		f.CLI("restart")
		require.Equal(t, "2 3 4", r.answers("get /job; get /job; get /job"))
		f.CLI("restart")
		require.Equal(t, "5", r.answers("get /job"))
		require.Equal(t, 3, r.fail().Total.FromDisk)

		require.Equal(t, "1 2 3 4 5 6", f.runAndFail(site, "for poll in $(seq 6); do get /job; done"))
	})

	f.subtest("beside other runs", func(t *testing.T, f *folder) {
		site := startCounter(t)
		require.Equal(t, "1 2", f.runAndFail(site, "get /a; get /b"))
		r := f.startShellOn(site)

		twin := f.start(slices.Concat(resumeFlags, shellOn(site))...).awaitExit(125)
		require.Contains(t, twin.Error, "the same command is running")
		require.Nil(t, twin.CommandExitCode)

		otherCommand := f.startShell(resumeFlags...)
		require.Equal(t, "3", otherCommand.ask("curl -s "+site.Secure.URL+"/a"))
		otherCommand.end(0)
		require.Equal(t, "4", f.runAndFail(site, "get /a", "--user", "session-1"))
		require.Equal(t, "5", f.runAndFail(site, "get /a", "--token", "admin"))

		require.Equal(t, "1 2", r.answers("get /a; get /b"))
		require.Equal(t, 2, r.end(0).ServedPages, "a crawl is whole even if every page has come from disk")
	})
}

func TestResume_ObeysDenyAndTheSitesOfATokenButNoRate(t *testing.T) {
	t.Parallel()
	f := newResumeFolder(t)
	denied := startCounter(t)
	excluded := startCounter(t)
	slow := startCounter(t)
	f.CLI("token", "create", "shop", "--scope", "gateway")
	f.Setenv("EGRESSFLEET_GATEWAY_SITE_WAIT", "1s")
	f.StartFleet("up")
	const overBothSchemes = `get /a; curl -s http://%s/a`
	lineFor := func(site *testsite.Site) string { return fmt.Sprintf(overBothSchemes, site.Plain.Listener.Addr()) }
	require.Equal(t, "1 2", f.runAndFail(denied, lineFor(denied)))
	require.Equal(t, "1 2", f.runAndFail(excluded, lineFor(excluded), "--token", "shop"))
	require.Equal(t, "1 2", f.runAndFail(slow, lineFor(slow)))

	const ruleForAll = `{match: "*",`
	rules := fmt.Sprintf("{match: %s, deny: true}\n    - {match: %s, rate: 4/h}\n    - ", denied.IP, slow.IP)
	f.Edit("egressfleet.yaml", ruleForAll, rules+ruleForAll)
	f.Edit("tokens.yaml", "name: shop", "name: shop\n    sites: [other.invalid]")
	f.CLI("restart")

	for rule, row := range map[string]struct {
		site  *testsite.Site
		flags []string
	}{
		"deny":  {site: denied},
		"sites": {site: excluded, flags: []string{"--token", "shop"}},
	} {
		r := f.startShellOn(row.site, row.flags...)
		require.NotRegexp(t, `(?m)^[12]$`, r.ask(lineFor(row.site)), rule)
		s := r.fail()
		require.Zero(t, s.Total.FromDisk, rule)
		require.Equal(t, map[string]int{rule: 2}, s.Total.Refusals)
	}

	r := f.startShellOn(slow)
	require.Equal(t, "3", r.ask("get /takes-the-only-turn"))
	require.Equal(t, "1 2", r.answers(lineFor(slow)))
	r.end(0)
}

func TestResume_KeepsAHistoryPrivatelyAndOnlyWhileItIsOfUse(t *testing.T) {
	t.Parallel()
	f := startResumeFleet(t)

	f.subtest("a run without the flag", func(t *testing.T, f *folder) {
		site := startCounter(t)
		const getA = `curl -s $1/a`
		unfinished := f.start(shellOn(site)...)
		require.Equal(t, "1", unfinished.ask(getA))
		require.Zero(t, unfinished.fail().CrawlBeganAt)
		require.Contains(t, unfinished.Log.String(), "--resume")
		require.Empty(t, f.histories())

		require.Equal(t, "2", f.runAndFail(site, getA))
		finished := f.start(shellOn(site)...)
		require.Equal(t, "3", finished.ask(getA))
		finished.end(0)
		require.NotContains(t, finished.Log.String(), "--resume")
		require.Empty(t, f.histories(), "the next run would prefer older answers")
	})

	f.subtest("a crawl that is too old", func(t *testing.T, f *folder) {
		site := startCounter(t)
		require.Equal(t, "1", f.runAndFail(site, "get /a"))
		require.Equal(t, "2", f.runAndFail(site, "get /a", "--resume", "1ms"))
		require.Len(t, f.histories(), 1)
		f.RunWithoutPages("--", "true")
		require.Empty(t, f.histories())
	})

	f.subtest("flags that are refused", func(t *testing.T, f *folder) {
		for _, flags := range [][]string{{"--resume", "12h", "--no-intercept"}, {"--resume=-1h"}, {"--resume", "soon"}} {
			s := f.start(append(flags, "--", "true")...).awaitExit(125)
			require.Contains(t, s.Error, "--resume")
			require.Nil(t, s.CommandExitCode)
		}
		require.Empty(t, f.histories())
	})

	c := startCatalog(t)
	c.setObstacle(failSecondHalf)
	for range 2 { // a run that replays has a further file
		f.startCrawl(c, requestsCrawler, resumeFlags...).awaitExit(123)
	}
	require.Len(t, f.histories(), 1)
	require.NoError(t, filepath.WalkDir(f.Path(historyDir), func(path string, _ fs.DirEntry, err error) error {
		require.NoError(t, err)
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.Zero(t, info.Mode().Perm()&0o077, "%s is not private", path)
		return nil
	}))
	f.RequireDeclaredState()

	backup := filepath.Join(t.TempDir(), "backup.tar.gz")
	f.CLI("backup", backup)
	inBackup := fleettest.RunIsolated(t, f.Dir, "tar", "--list", "--file", backup)
	require.Contains(t, inBackup, "temporal.db")
	require.NotContains(t, inBackup, "resume")

	fleettest.RunIsolated(t, f.Dir, "git", "init")
	inGit := fleettest.RunIsolated(t, f.Dir, "git", "ls-files", "--others", "--exclude-standard")
	require.Contains(t, inGit, "egressfleet.yaml")
	require.NotContains(t, inGit, historyDir)

	f.CLI("down")
	require.False(t, f.Exists(historyDir))
}
