package crawler

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// Client is a program in testdata that uses one HTTP library with its default settings,
// except that it never retries.
//
// Its last arguments are URLs, called chains. It follows them concurrently, requesting CHAIN/0,
// CHAIN/1 and so on until a page reads "last". It prints "version VERSION", "lost URL REASON" for
// each page that does not arrive whole, and "done" at the end of each chain. Playwright also prints
// "failed URL ERROR" with Chromium's own error.
type Client struct {
	Name    string
	Command []string
	Chains  int
	// Lossless clients fail the test if they lose a page. The others' losses are only logged.
	Lossless bool
	// Closes is set for a client that opens a connection for each page. It also crawls plain HTTP.
	Closes bool
	// Trust is the environment variable with which the client alone trusts a gateway's CA.
	Trust string
	SOCKS bool // it uses SOCKS5
}

// SystemPython sees Debian's packages, unlike other Pythons on PATH.
const SystemPython = "/usr/bin/python3"

// BrowserHome names a home directory whose NSS database has the CA. Chromium reads no file of roots.
const BrowserHome = "BROWSER_HOME"

// NewBrowserHome returns a value for BrowserHome, with the CA in a file.
func NewBrowserHome(t *testing.T, certificate string) string {
	t.Helper()
	home := t.TempDir()
	dir := filepath.Join(home, ".pki", "nssdb")
	require.NoError(t, os.MkdirAll(dir, 0o700))
	fleettest.RunIsolated(t, home, "certutil", "-d", "sql:"+dir, "-N", "--empty-password")
	fleettest.RunIsolated(t, home, "certutil", "-d", "sql:"+dir, "-A", "-n", "egressfleet", "-t", "C,,", "-i", certificate)
	return home
}

// VerifyingClients keep their tunnels, and verify the gateway's certificates.
var VerifyingClients = []Client{
	{Name: "curl", Command: []string{"sh", "curl.sh"}, Trust: "CURL_CA_BUNDLE"},
	{Name: "curl over SOCKS5", Command: []string{"sh", "curl.sh"}, Trust: "CURL_CA_BUNDLE", SOCKS: true},
	{Name: "requests", Command: []string{SystemPython, "clients.py", "requests"}, Trust: "REQUESTS_CA_BUNDLE"},
	{Name: "httpx", Command: []string{SystemPython, "clients.py", "httpx"}, Trust: "SSL_CERT_FILE"},
	{Name: "aiohttp", Command: []string{SystemPython, "clients.py", "aiohttp"}, Trust: "SSL_CERT_FILE"},
	{Name: "Scrapy", Command: []string{SystemPython, "spider.py", "verify"}, Trust: "SSL_CERT_FILE"},
	{Name: "Go", Command: []string{"../gocrawl"}, Trust: "SSL_CERT_FILE"},
	{Name: "Go over SOCKS5", Command: []string{"../gocrawl"}, Trust: "SSL_CERT_FILE", SOCKS: true},
	{Name: "undici", Command: []string{"node", "clients.mjs", "undici"}, Trust: "NODE_EXTRA_CA_CERTS"},
	{Name: "Playwright", Command: []string{"node", "clients.mjs", "playwright"}, Trust: BrowserHome},
}

// Crawler is a running client.
type Crawler struct {
	Client
	*fleettest.Process
	Site *Site // for ChainURLs
}

// Install returns the directory in which the clients run.
func Install(f *fleettest.Env) string {
	f.T.Helper()
	dir := f.Path("crawl")
	require.NoError(f.T, os.CopyFS(dir, os.DirFS(fleettest.RepoPath(f.T, programsDir))))
	require.NoError(f.T, fleettest.Build(f.T.Context(), f.Dir, "./"+programsDir+"/gocrawl"))
	require.NoError(f.T, InstallNodeModules(f.T.Context(), dir))
	return dir
}

// Start runs the client in the directory from Install, with the proxy in its environment.
func (c *Crawler) Start(t testing.TB, dir, proxy string, chains []string, env ...string) {
	t.Helper()
	chromium, err := exec.LookPath("chromium")
	require.NoError(t, err)
	if c.SOCKS {
		proxy = strings.Replace(proxy, "http", "socks5h", 1)
	}
	cmd := exec.Command(c.Command[0], slices.Concat(c.Command[1:], chains)...) //nolint:gosec // from the test
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Setpgid: true}
	cmd.Env = append([]string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "CHROMIUM_PATH=" + chromium,
		"http_proxy=" + proxy, "https_proxy=" + proxy,
	}, env...)
	c.Process = fleettest.Start(t, cmd)
}

// ChainURLs returns the client's chains on its site.
func (c *Crawler) ChainURLs() (urls []string) {
	for n := range c.Chains {
		server := c.Site.Secure
		if c.Closes && n%2 == 0 {
			server = c.Site.Plain
		}
		urls = append(urls, fmt.Sprintf("%s/chain%d", server.URL, n))
	}
	return urls
}

// The lines of a client's output.
var (
	VersionLine = regexp.MustCompile(`(?m)^version (.*)$`)
	DoneLine    = regexp.MustCompile(`(?m)^done$`)
	LostLine    = regexp.MustCompile(`(?m)^lost .*$`)
)

// RequireFinished waits for the end of a crawl that must lose no page.
func (c *Crawler) RequireFinished(t *testing.T) {
	t.Helper()
	require.NoError(t, c.Wait(), c.Name)
	require.Empty(t, LostLine.FindAllString(c.Log.String(), 3), c.Name)
	require.Len(t, DoneLine.FindAllString(c.Log.String(), -1), c.Chains, "%s: finished chains", c.Name)
}
