//go:build tools

package run

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
	"github.com/egressfleet/egressfleet/testsuite/harness/testexit"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// These tests keep the time limits of Scrapy and of "init --agent", so their outages take real time.
const (
	offlineTime = 90 * time.Second
	// longOfflineTime is well over two hours for fleettest.Env.ShortenMinutes.
	longOfflineTime = 150 * time.Second
	restartTime     = 30 * time.Second // Squid's default shutdown_lifetime, during which it accepts no connection
	bootTime        = 15 * time.Second
)

// This is a laptop that has left its Wi-Fi: a new connection fails at once, and an open one falls silent. The cloud's
// API and the health target are out of reach too. By the clock of its runs, that lasts for over two hours.
func TestOutage_WithoutARouteCostsNoPage(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	// By default the rule for local addresses has priority 0, and no other can precede it.
	changeNetwork(t, "ip rule add priority 2 lookup local")
	changeNetwork(t, "ip rule delete priority 0")
	f := newCloudFolder(t, hcloudfake.Options{})
	f.ShortenMinutes()
	remotePorts := []string{"3128", portOf(t, f.cloud.URL), portOf(t, f.site.URL)}

	requireWholeCrawls(f.folder, pages, func() {
		for _, port := range remotePorts {
			changeNetwork(t, "ip rule add priority 1 dport "+port+" unreachable")
			changeNetwork(t, "ip rule add priority 1 sport "+port+" unreachable")
		}
		<-time.After(longOfflineTime)
		changeNetwork(t, "ip rule flush priority 1")
	})
	f.requireNothingLeft()
}

// This is a router that has lost its line: packets vanish, and only timeouts show it.
func TestOutage_ThatDropsEveryPacketCostsNoPage(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	f, squids := newFolderWithSquids(t)

	requireWholeCrawls(f, pages, func() {
		changeNetwork(t, "nft add table outage")
		changeNetwork(t, "nft add chain outage line { type filter hook input priority 0 ; }")
		for _, squid := range squids {
			changeNetwork(t, "nft add rule outage line tcp dport "+portOf(t, squid.URL)+" drop")
			changeNetwork(t, "nft add rule outage line tcp sport "+portOf(t, squid.URL)+" drop")
		}
		<-time.After(offlineTime)
		changeNetwork(t, "nft delete table outage")
	})
}

func TestOutage_WhileAllSquidsRestartCostsNoPage(t *testing.T) {
	t.Parallel()
	f, squids := newFolderWithSquids(t)

	requireWholeCrawls(f, pages, func() {
		for _, squid := range squids {
			require.NoError(t, squid.Stop(syscall.SIGTERM))
		}
		<-time.After(restartTime)
		for _, squid := range squids {
			squid.Start()
		}
	})
}

func TestOutage_WhileTheOnlyVMIsReplacedCostsNoPage(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{BootTime: bootTime})
	f.Edit("pool.yaml", "replicas: 2", "replicas: 1")

	// Open tunnels go on for up to a minute while the VM drains, and their crawls must outlast that.
	const longCrawl = 90
	requireWholeCrawls(f.folder, longCrawl, func() {
		member := regexp.MustCompile(`default-\S+`).FindString(f.CLI("get", "proxies"))
		f.CLI("replace", member)
		fleettest.Eventually(t, func() bool { return len(f.cloud.Running()) == 0 })
		fleettest.Eventually(t, func() bool { return len(f.cloud.Running()) == 1 })
	})
	require.Equal(t, 2, f.serversCreated())
	f.requireNothingLeft()
}

func newFolderWithSquids(t *testing.T) (f *folder, squids []*testexit.Squid) {
	t.Helper()
	var list string
	for range 3 {
		squid := testexit.StartSquid(t, testexit.SquidOptions{})
		squids = append(squids, squid)
		list += squid.URL + "\n"
	}
	f = newFolder(t)
	f.Setenv("EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS", true) // the sites are on loopback
	f.Run("egressfleet", "init", "--list", f.Write("list.txt", list), "--agent", "ShopBot")
	return f, squids
}

func changeNetwork(t *testing.T, command string) {
	t.Helper()
	require.NotEmpty(t, os.Getenv(ownNetworkVariable), "this would change the machine's network; call inOwnNetwork")
	args := strings.Fields(command)
	out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput()
	require.NoError(t, err, "%s: %s", command, out)
}

func portOf(t *testing.T, rawURL string) string {
	t.Helper()
	parsed, err := url.Parse(rawURL)
	require.NoError(t, err)
	return parsed.Port()
}

// requireWholeCrawls calls outage while Scrapy crawls in each mode, with and without the middleware. Each crawl must
// print every page, and keep its site's rate.
func requireWholeCrawls(f *folder, pages int, outage func()) {
	t := f.T
	copyClients(f)
	useMiddleware(f)
	f.Setenv("EGRESSFLEET_GATEWAY_INTERCEPT_SITE_CA", f.Write("site-root.pem", string(testsite.CA(t).PEM)))
	var crawls []*crawl
	for _, client := range []string{"scrapy", "scrapy-middleware"} {
		for _, mode := range []crawlMode{intercepted, tunnelled, plainHTTP} {
			crawls = append(crawls, prepareCrawl(f, client, mode, pages))
		}
	}

	for _, c := range crawls {
		require.NoError(t, c.run.stdin.Close())
	}
	for _, c := range crawls {
		c.run.WaitUntil(func() bool { return len(c.arrivals()) >= 10 })
	}
	outage()
	for _, c := range crawls {
		require.Less(t, len(c.arrivals()), pages, "%s has finished before the outage", c.name)
	}

	for _, c := range crawls {
		c.awaitEnd()
		bodies := pageBody.FindAllString(c.run.Log.String(), -1)
		slices.Sort(bodies)
		lost := pages - len(slices.Compact(bodies))
		t.Logf("%s: the site got no request for %s", c.name, longestGap(c.arrivals()).Round(time.Second))
		assert.Zero(t, lost, "%s has lost %d of %d pages", c.name, lost, pages)
		assert.LessOrEqual(t, largestBurst(c.arrivals()), allowedBurst, "%s has exceeded the site's rate", c.name)
	}
}

type crawlMode string

const (
	intercepted crawlMode = "intercepted"
	tunnelled   crawlMode = "tunnelled"
	plainHTTP   crawlMode = "plain HTTP"
)

// crawl is a run with a site of its own.
type crawl struct {
	name string
	mode crawlMode
	run  *started

	mu  sync.Mutex
	log []time.Time // of the requests for pages that the site has received
}

// prepareCrawl returns a crawl that begins when the input of its run is closed.
func prepareCrawl(f *folder, client string, mode crawlMode, pages int) *crawl {
	c := &crawl{name: fmt.Sprintf("%s (%s)", client, mode), mode: mode}
	site := testsite.StartOwn(f.T, c.serve)
	origin := site.Secure.URL
	if mode == plainHTTP {
		origin = site.Plain.URL
	}

	args := []string{"--no-proxy", ""}
	if mode == tunnelled {
		args = append(args, "--no-intercept")
	}
	args = append(args, "--", "sh", "-c", `echo prepared; cat; exec "$@"`, "sh")
	args = append(args, clients[client]...)
	for i := range pages {
		args = append(args, fmt.Sprint(origin, "/pages/", i))
	}
	c.run = f.start(args...)
	c.run.awaitOutput("prepared\n")
	return c
}

// awaitEnd is for a crawl whose retries get every page. It must exit with 0, unless a tunnel could not be opened:
// nothing shows which later tunnel was its retry.
func (c *crawl) awaitEnd() {
	t := c.run.folder.T
	t.Helper()
	s := c.run.await()
	wantCode := 0
	if c.mode == tunnelled && slices.Contains(s.Missing.Incomplete, "retries") {
		wantCode = 123
	}
	require.Equal(t, wantCode, s.ExitCode, "%s: %s", c.name, s.Shortfall)
	require.Equal(t, new(0), s.CommandExitCode, c.name)
}

func (c *crawl) serve(w http.ResponseWriter, _ *http.Request, v testsite.Visit) {
	number, isPage := strings.CutPrefix(v.Path, "/pages/")
	if !isPage {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = append(c.log, time.Now())
	_, _ = fmt.Fprintln(w, "page", number)
}

func (c *crawl) arrivals() []time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.log)
}

func longestGap(arrivals []time.Time) (longest time.Duration) {
	for i := 1; i < len(arrivals); i++ {
		longest = max(longest, arrivals[i].Sub(arrivals[i-1]))
	}
	return longest
}

// allowedBurst is that of nginxServer. Scrapy has at least eight requests waiting, so they cannot pass all at once.
const allowedBurst = 3.0

// largestBurst returns by how many requests a crawl has been ahead of one a second, as nginx's limit_req counts it.
func largestBurst(arrivals []time.Time) (largest float64) {
	excess := 0.0
	for i := 1; i < len(arrivals); i++ {
		gap := arrivals[i].Sub(arrivals[i-1])
		excess = max(excess+1-gap.Seconds(), 0)
		largest = max(largest, excess)
	}
	return largest
}
