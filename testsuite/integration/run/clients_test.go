//go:build tools

package run

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const debianPython = "/usr/bin/python3"

// clients has the commands that fetch the URLs which follow them, and print the bodies.
var clients = map[string][]string{
	"curl":              {"curl", "--silent"},
	"wget":              {"wget", "--quiet", "--output-document=-"},
	"requests":          {debianPython, "clients/fetch.py", "requests"},
	"httpx":             {debianPython, "clients/fetch.py", "httpx"},
	"aiohttp":           {debianPython, "clients/fetch.py", "aiohttp"},
	"scrapy":            {debianPython, "clients/pages_spider.py", "alone"},
	"scrapy-middleware": {debianPython, "clients/pages_spider.py", "middleware"},
	"newest-scrapy":     {"conda-scrapy-python", "clients/pages_spider.py", "middleware"},
	"colly":             {"clients/colly/colly"},
	"fetch":             {"node", "clients/clients.js", "fetch"},
	"crawlee":           {"node", "clients/clients.js", "crawlee"},
	"playwright":        {"node", "clients/clients.js", "playwright"},
	"java":              {"java", "clients/Crawl.java"},
}

// furtherClients is like clients, for those that get a shorter crawl.
var furtherClients = map[string][]string{
	"selenium":  {debianPython, "clients/fetch.py", "selenium"},
	"prepared":  {debianPython, "clients/fetch.py", "prepared"},
	"urllib3":   {debianPython, "clients/fetch.py", "urllib3"},
	"pycurl":    {debianPython, "clients/fetch.py", "pycurl"},
	"agent":     {"node", "clients/clients.js", "agent"},
	"guzzle":    {"php", "clients/fetch.php", "guzzle"},
	"php":       {"php", "clients/fetch.php", "file"},
	"mechanize": {"ruby", "clients/fetch.rb"},
	"aria2":     {"sh", "clients/aria2.sh"},
	"lwp":       {"perl", "-MLWP::UserAgent", "-e", "print LWP::UserAgent->new->get($_)->content for @ARGV"},
	"apache": {
		"java", "-cp", jars + "httpclient.jar:" + jars + "httpcore.jar:" + jars + "commons-logging.jar:" +
			jars + "commons-codec.jar", "clients/Apache.java",
	},
}

const jars = "/usr/share/java/"

func copyClients(f *folder) {
	require.NoError(f.T, os.CopyFS(f.Path("clients"), os.DirFS("testdata")))
}

// installClients needs the module proxy and the npm registry.
func installClients(f *folder) {
	copyClients(f)
	for dir, args := range map[string][]string{
		"clients":       {"npm", "ci", "--engine-strict", "--ignore-scripts", "--no-audit", "--no-fund"},
		"clients/colly": {"go", "build", "."},
	} {
		cmd := exec.CommandContext(f.T.Context(), args[0], args[1:]...)
		cmd.Dir = f.Path(dir)
		out, err := cmd.CombinedOutput()
		require.NoError(f.T, err, "%s", out)
	}
	configureClients(f)
}

func configureClients(f *folder) {
	useMiddleware(f)
	for variable, program := range map[string]string{"CHROMIUM": "chromium", "HEADLESS_SHELL": "chromium-headless-shell"} {
		path, err := exec.LookPath(program)
		require.NoError(f.T, err)
		f.Setenv(variable, path)
	}
}

// newFolderWithClients is like inOwnNetwork, and returns nil if the test may not go on. The clients are installed
// outside the namespace, which has no route to the registries.
func newFolderWithClients(t *testing.T) *folder {
	const installedVariable = "EGRESSFLEET_TEST_CLIENTS"
	f := newFolder(t)
	if os.Getenv(ownNetworkVariable) == "" {
		installClients(f)
		t.Setenv(installedVariable, f.Path("clients"))
	}
	if !inOwnNetwork(t) {
		return nil
	}
	require.NoError(t, os.Symlink(os.Getenv(installedVariable), f.Path("clients")))
	configureClients(f)
	return f
}

func useMiddleware(f *folder) {
	f.Setenv("PYTHONPATH", fleettest.RepoPath(f.T, "api/client/scrapy"))
	f.Setenv("PYTHONDONTWRITEBYTECODE", 1)
}

var pageBody = regexp.MustCompile(`page \d+`)

// The clients crawl side by side, each in a run of its own and on a host of its own. This test is not parallel, because
// Colly and httpx give up on a request after seconds.
func TestClients_GetEveryPagePolitely(t *testing.T) {
	t.Run("long crawls", func(t *testing.T) { crawlSideBySide(t, clients, pages) })
	t.Run("short crawls", func(t *testing.T) { crawlSideBySide(t, furtherClients, 8) })
}

func crawlSideBySide(t *testing.T, clients map[string][]string, pages int) {
	var hosts []string
	for name := range clients {
		hosts = append(hosts, name+".invalid")
	}
	s := startSites(t, hosts...)
	f := s.newFolder()
	installClients(f)
	f.Setenv("no_proxy", "*")
	runs := map[string]*started{}
	for name, command := range clients {
		host := name + ".invalid"
		r := f.start(slices.Concat([]string{"--"}, command, s.urls(host, pages))...)
		r.WaitUntil(func() bool { return len(s.visits(host)) > 0 }) // so that they do not all start up at once
		runs[name] = r
	}

	for name, r := range runs {
		wantCode := 0
		if name == "wget" {
			wantCode = 8 // for the page that robots.txt disallows
		}
		summary := r.awaitExit(wantCode)
		bodies := pageBody.FindAllString(r.Log.String(), -1)
		slices.Sort(bodies)
		assert.Len(t, slices.Compact(bodies), pages, name)

		assert.Empty(t, r.missing(), name)

		served := 0
		for _, v := range s.visits(name + ".invalid") {
			assert.NotEqual(t, http.StatusServiceUnavailable, v.status, "nginx has refused %s", name)
			assert.NotContains(t, v.path, "/private/", name)
			if v.path != "/robots.txt" {
				served++
			}
		}
		// A browser also calls its maker, which the exits refuse.
		i := slices.IndexFunc(summary.Sites, func(site traffic) bool { return site.Name == name+".invalid" })
		require.GreaterOrEqual(t, i, 0, name)
		assert.Equal(t, served, summary.Sites[i].Requests, name)
		assert.Positive(t, summary.Sites[i].Refusals["robots"], name)
		assert.Empty(t, summary.Sites[i].Failures, name)
		if assert.Len(t, summary.Warnings, 1, name) {
			assert.Contains(t, summary.Warnings[0], "the inherited no_proxy was replaced", name)
		}
	}
}

func TestCrawlee_LoadsItsSitemapsThroughTheExits(t *testing.T) {
	t.Parallel()
	const host, n = "sitemap.invalid", 2
	s := startSites(t, host)
	origin := fmt.Sprintf("https://%s:%d", host, s.port)
	s.write("root/index.xml", "<sitemapindex><sitemap><loc>"+origin+"/pages.xml</loc></sitemap></sitemapindex>")
	s.write("root/pages.xml", "<urlset><url><loc>"+strings.Join(s.urls(host, n), "</loc></url><url><loc>")+
		"</loc></url></urlset>")
	f := s.newFolder()
	installClients(f)

	r := f.start("--", "node", "clients/clients.js", "sitemap", origin+"/index.xml")
	summary := r.awaitExit(0)
	require.Len(t, pageBody.FindAllString(r.Log.String(), -1), n)
	require.NotContains(t, fmt.Sprint(s.visits(host)), "/private/")
	require.Empty(t, summary.Warnings)
}

func TestClients_UseTheLinesOfTheGuide(t *testing.T) {
	t.Parallel()
	guide := fleettest.ReadRepoFile(t, "docs/guides/run.md")
	files := map[string]string{
		"aiohttp": "fetch.py", "urllib3": "fetch.py", "pycurl": "fetch.py", "requests with `Session": "fetch.py",
		"Crawlee": "clients.js", "Playwright": "clients.js", "Node with": "clients.js",
		"Crawlee's sitemaps": "clients.js", "Puppeteer's headless": "clients.js",
		"Apache": "Apache.java", "PHP's `file": "fetch.php", "Ruby's Mechanize": "fetch.rb", "aria2": "aria2.sh",
	}
	for name, file := range files {
		row := regexp.MustCompile(`(?m)^\| ` + name + "[^|]*\\|[^`]*`([^`]+)`").FindStringSubmatch(guide)
		require.NotNil(t, row, name)
		source, err := os.ReadFile("testdata/" + file)
		require.NoError(t, err)
		require.Contains(t, strings.Join(strings.Fields(string(source)), " "), row[1])
	}
}

func TestConnection_StaysOnOneExitUnlessAskedOtherwise(t *testing.T) {
	t.Parallel()
	s := startSites(t, "stay.invalid", "spread.invalid", "tunnel.invalid")
	f := s.newFolder()
	const n = 20
	curl := func(host string, flags ...string) *started {
		return f.start(slices.Concat(flags, []string{"--", "curl", "--silent"}, s.urls(host, n)[1:])...)
	}
	// connections returns the exit of each connection that has carried a page.
	connections := func(host string) []string {
		exits := map[string]string{}
		for _, v := range s.visits(host) {
			if v.path != "/robots.txt" {
				require.Equal(t, "HTTP/2.0", v.protocol)
				exits[v.connection] = v.exit
			}
		}
		return slices.Sorted(maps.Values(exits))
	}
	stay := curl("stay.invalid")
	spread := curl("spread.invalid", "--user", "tls-intercept")
	require.Equal(t, n, stay.awaitExit(0).Total.Requests)
	require.Equal(t, n, spread.awaitExit(0).Total.Requests)
	require.Len(t, connections("stay.invalid"), 1)
	require.Equal(t, []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"}, connections("spread.invalid"))

	// This also shows that nginx would refuse a crawl that the gateway did not pace. In a tunnel, it cannot tell apart
	// the requests that are sent together.
	f.Setenv("CURL_CA_BUNDLE", f.Path("site-root.pem"))
	together := []string{"--no-intercept", "--", "curl", "--silent", "--parallel"}
	summary := f.start(slices.Concat(together, s.urls("tunnel.invalid", n)[1:])...).awaitExit(0)
	require.Contains(t, fmt.Sprint(s.visits("tunnel.invalid")), "503 /pages/")
	require.Contains(t, summary.Warnings[0], "from the rate and the paths of robots.txt; leave out --no-intercept")
}

func TestMiddleware_RetriesARefusedPageThroughAnotherExit(t *testing.T) {
	t.Parallel()
	const host, n = "picky.invalid", 20
	s := startSites(t, host)
	s.exits = s.exits[:2]
	f := s.newFolder()
	copyClients(f)
	useMiddleware(f)
	r := f.start(slices.Concat([]string{"--"}, clients["scrapy-middleware"], s.urls(host, n)[1:])...)
	r.awaitExit(0)
	require.Len(t, pageBody.FindAllString(r.Log.String(), -1), n)
	require.Contains(t, fmt.Sprint(s.visits(host)), "403 /pages/")
}
