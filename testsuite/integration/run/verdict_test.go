//go:build tools

package run

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
	"github.com/egressfleet/egressfleet/testsuite/harness/testexit"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// startUnpacedFleet returns a folder whose fleet is running. It has no rate, and trusts the sites of testsite.CA.
func startUnpacedFleet(t *testing.T) (*folder, []*testexit.Squid) {
	t.Helper()
	f, squids := newFolderWithSquids(t)
	f.Edit("egressfleet.yaml", `{match: "*",`, `{match: "*", rate: 0,`)
	f.Setenv("EGRESSFLEET_GATEWAY_SITE_WAIT", "5s")
	f.Setenv("EGRESSFLEET_GATEWAY_INTERCEPT_SITE_CA", f.Write("site-root.pem", string(testsite.CA(t).PEM)))
	f.Setenv("PYTHONDONTWRITEBYTECODE", 1)
	f.StartFleet("up")
	return f, squids
}

// startScript runs a script, in which $0 is the URL of a new shop, and $1 its URL without TLS.
func (f *folder) startScript(script string, flags ...string) *started {
	f.T.Helper()
	ip := testsite.OwnAddress()
	site := testsite.Start(f.T, testsite.Options{
		Answer: newShop().serve, IP: ip, TLS: testsite.WithHTTP2(testsite.CA(f.T).Issue(f.T, ip)),
	})
	command := []string{"--no-proxy", "", "--", "sh", "-c", script, site.Secure.URL, site.Plain.URL}
	return f.start(slices.Concat(flags, command)...)
}

// shop is a site with the pages that an ordinary crawl meets.
type shop struct {
	asked    sync.Map // the requests that /search has got
	hasPoll  chan struct{}
	notePoll func()
}

func newShop() *shop {
	s := &shop{hasPoll: make(chan struct{})}
	s.notePoll = sync.OnceFunc(func() { close(s.hasPoll) })
	return s
}

func (s *shop) serve(w http.ResponseWriter, req *http.Request, v testsite.Visit) {
	first, _, _ := strings.Cut(v.Path[1:], "/")
	switch first {
	case "robots.txt":
		_, _ = io.WriteString(w, "User-agent: *\nDisallow: /private/\n")
	case "pages":
		w.Header().Set("Content-Type", "text/html")
		w.Header().Set("Next", v.Path+"0") // for Scrapy, whose crawl then has no end
		_, _ = io.WriteString(w, "page 0\n")
	case "gone":
		w.WriteHeader(http.StatusGone)
	case "moved":
		http.Redirect(w, req, "/pages/1", http.StatusFound)
	case "paid":
		w.WriteHeader(http.StatusPaymentRequired)
	case "account":
		if _, _, hasLogin := req.BasicAuth(); !hasLogin {
			w.Header().Set("WWW-Authenticate", `Basic realm="shop"`)
			w.WriteHeader(http.StatusUnauthorized)
		}
	case "search": // fails the first try of each request
		body, _ := io.ReadAll(req.Body)
		if _, isRetry := s.asked.LoadOrStore(req.URL.String()+string(body), true); !isRetry {
			w.WriteHeader(http.StatusInternalServerError)
		}
	case "feed": // has no end
		for req.Context().Err() == nil {
			_, _ = io.WriteString(w, "a line of the feed\n")
		}
	case "app":
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, appPage)
	case "poll":
		s.notePoll()
		<-req.Context().Done()
	case "after-poll": // holds the page's load back until its long poll has arrived
		select {
		case <-s.hasPoll:
		case <-req.Context().Done():
		}
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

const appPage = `<!doctype html><body>page 0 <img src="/private/logo.png"><img src="/paid"><img src="/after-poll">
<script>fetch('/poll'); navigator.sendBeacon('/private/visits', 'one')</script>`

func TestMaxMissing_ThatIsBadIsRefusedBeforeAnyVMIsCreated(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	for _, value := range []string{"", "-1", "1.5", "101%", "%", "2 %", "many"} {
		s := f.start("--max-missing="+value, "--", "touch", "ran").awaitExit(125)
		require.Regexp(t, `^--max-missing: .*write 20 or 2%`, s.Error, value)
	}
	require.Zero(t, f.serversCreated())
	require.False(t, f.Exists("ran"))
}

func TestMaxMissing_AcceptsANumberOrAShareAndTheValuesOfItsMessage(t *testing.T) {
	t.Parallel()
	f, _ := startUnpacedFleet(t)
	inbox := f.newInbox()
	const lacksTwoOfSix = `curl -s "$0/pages/[1-4]" "$0/paid/[1-2]"`

	first := f.startScript(lacksTwoOfSix)
	s := first.awaitExit(123)
	require.Equal(t, 4, s.ServedPages)
	require.Equal(t, []string{"denied", "denied"}, slices.Collect(maps.Values(first.missing())))
	const message = `exiting with 123, because 2 pages are missing; --max-missing (2) or --max-missing (34%)`
	advice := regexp.MustCompile(message).FindStringSubmatch(first.Log.String())
	require.NotNil(t, advice)
	require.Contains(t, inbox.take(), s.Shortfall)

	for _, enough := range advice[1:] {
		r := f.startScript(lacksTwoOfSix, "--max-missing", enough)
		require.Empty(t, r.awaitExit(0).Shortfall)
		require.Len(t, r.missing(), 2)
		require.Empty(t, inbox.take())
	}
	for _, tooFew := range []string{"1", "33%"} {
		f.startScript(lacksTwoOfSix, "--max-missing", tooFew).awaitExit(123)
		require.Contains(t, inbox.take(), "exited with 123")
	}
}

// Each of these commands exits with 0, and no allowance makes its crawl whole.
func TestVerdict_FailsAnUnfinishedCrawlAndAlerts(t *testing.T) {
	t.Parallel()
	f, _ := startUnpacedFleet(t)
	inbox := f.newInbox()
	const waitsForSignal = `trap 'exit 0' INT TERM; curl -s $0/pages/1; echo waiting; while :; do sleep 0.1; done`
	for name, row := range map[string]struct {
		script        string
		signal        syscall.Signal
		wantEnd       string
		wantShortfall string
	}{
		"no request":          {"true", 0, "exit status 123", "no site has served a page"},
		"only denials":        {"curl -s $0/paid", 0, "exit status 123", "no site has served a page"},
		"only robots.txt":     {"curl -s $0/robots.txt $0/private/1", 0, "exit status 123", "no site has served a page"},
		"a process left over": {"curl -s $0/pages/1; exec 3<&0; cat <&3 &", 0, "exit status 123", "cat was still running"},
		"SIGINT":              {waitsForSignal, syscall.SIGINT, "exit status 130", "cut short by SIGINT"},
		// systemd takes an exit code of 143 for a failure of the unit.
		"SIGTERM": {waitsForSignal, syscall.SIGTERM, "signal: terminated", "cut short by SIGTERM"},
	} {
		t.Log(name)
		r := f.startScript("{ "+row.script+"\n} >output 2>&1", "--max-missing", "100%")
		if row.signal != 0 {
			r.WaitUntil(func() bool { return f.Exists("output") && strings.Contains(f.Read("output"), "waiting") })
			r.Signal(row.signal)
		}
		s := r.await()
		require.EqualError(t, r.Wait(), row.wantEnd)
		require.Equal(t, new(0), s.CommandExitCode)
		require.Contains(t, s.Shortfall, row.wantShortfall)
		require.Contains(t, inbox.take(), fmt.Sprintf("FAILED: the run of sh exited with %d\n%s", s.ExitCode, s.Shortfall))
		require.NoError(t, os.Remove(f.Path("output")))
	}
}

func TestVerdict_CountsEachLostPOSTToOneURL(t *testing.T) {
	t.Parallel()
	f, _ := startUnpacedFleet(t)
	s := f.startScript(`curl -s $0/pages/1; for page in 1 2 3; do curl -s -d page=$page $0/paid; done`).awaitExit(123)
	require.Equal(t, 3, s.Missing.Pages)
}

func TestVerdict_PassesOrdinaryCrawlsWithoutAnAlert(t *testing.T) {
	t.Parallel()
	f, _ := startUnpacedFleet(t)
	installClients(f)
	f.Write("project.py", fleettest.ReadRepoFile(t, "testsuite/harness/crawler/testdata/project.py"))
	inbox := f.newInbox()
	const retrying = "curl -fsS --retry 5 --retry-delay 1 "
	for name, row := range map[string]struct {
		script       string
		losesRequest bool
	}{
		"dead links":       {script: "curl -sL $0/moved $0/unknown $0/gone"},
		"disallowed pages": {"curl -s $0/pages/1 $0/private/1", true},
		"retried GETs":     {retrying + `"$0/search?page=[1-2]"`, true},
		"retried POSTs":    {"set -e; for page in 1 2; do " + retrying + "-d page=$page $0/search; done", true},
		"login after 401":  {"curl -fsS --anyauth --user ann:secret $0/account", true},
		"curl | head":      {script: "curl -s $0/feed | head -n 1"},
		"a process that ends soon after the script": {script: "curl -s $0/pages/1; sleep 0.1 &"},
		"CLOSESPIDER_ITEMCOUNT": {
			script: "scrapy runspider project.py -s CLOSESPIDER_ITEMCOUNT=3 -a urls=$0/pages/1,$0/pages/2,$0/pages/3",
		},
		// Crawlee cannot speak TLS to an IP address.
		"maxRequestsPerCrawl": {script: "node clients/clients.js crawlee-limited $(seq -f $1/pages/%g 20)"},
		"a browser with a long poll, a beacon and blocked images": {"node clients/clients.js puppeteer $0/app", true},
	} {
		r := f.startScript(row.script)
		s := r.await()
		assert.Zero(t, s.ExitCode, "%s: %s", name, s.Shortfall)
		assert.Empty(t, r.missing(), name)
		assert.Empty(t, inbox.take(), name)
		if row.losesRequest {
			assert.Positive(t, s.Lost, name)
		}
	}
}
