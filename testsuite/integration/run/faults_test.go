//go:build tools

package run

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testexit"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

var (
	seeds     = flag.Uint64("seeds", 48, "how many crawls meet random faults")
	firstSeed = flag.Uint64("first-seed", 0, "the seed of the first of those")
)

const (
	pagesUnderFaults = 6
	longPageBytes    = 256 << 10
	// downTime is how long a site refuses connections, and the longest that it holds a page for a fault of the fleet.
	downTime = time.Second
)

// lenientCrawlers has scripts that fetch the URLs in their arguments, print what they get, and exit with 0 whatever
// they have lost. So only the run can tell. Each gives a request $TIMEOUT seconds.
var lenientCrawlers = map[string]string{
	"curl": `for url; do curl -s --max-time $TIMEOUT "$url"; done; true`,
	"curl, retrying": `for url; do
		curl -fs --max-time $TIMEOUT --retry 2 --retry-delay 1 --retry-all-errors -o page "$url" && cat page; done; true`,
	"wget, retrying": `for url; do
		wget -q --timeout $TIMEOUT --tries 3 --retry-on-http-error 429,500,502,503 -O page "$url" && cat page; done; true`,
	"requests, with POSTs": debianPython + ` clients/lenient.py requests "$@"`,
	"aiohttp, retrying":    debianPython + ` clients/lenient.py aiohttp "$@"`,
	"Scrapy":               `scrapy runspider clients/lenient_spider.py -s DOWNLOAD_TIMEOUT=$TIMEOUT -a urls="$*"`,
	"Node":                 `node clients/clients.js lenient "$@"`,
}

type faultKind string

const (
	serverError    faultKind = "the site answers 500"
	unavailable    faultKind = "the site answers 503"
	rateLimit      faultKind = "the site answers 429"
	denial         faultKind = "the site answers 403"
	hangUp         faultKind = "the site hangs up"
	stall          faultKind = "the site stalls"
	refusal        faultKind = "the site refuses new connections"
	exitKilled     faultKind = "one exit is killed"
	allExitsKilled faultKind = "every exit is killed"
	workerRestart  faultKind = "the worker is restarted"
	workerKilled   faultKind = "the worker is killed"
)

// The numbers of these and of the lenientCrawlers have no common factor, so that consecutive seeds give every pair.
var faultKinds = []faultKind{
	serverError, unavailable, rateLimit, denial, hangUp, stall, refusal, exitKilled, allExitsKilled, workerRestart,
	workerKilled,
}

// fault strikes when the site is asked for a page, so that a crawl of any speed meets it.
type fault struct {
	kind      faultKind
	isMidBody bool // a status ignores that
	isLasting bool // a fault of the site then meets the page's retries too
}

// faultPlan is one crawl.
type faultPlan struct {
	crawler string
	scheme  string
	faults  map[int]fault // by page
}

// planOf gives most crawls a single fault, because a loss that the run notices would hide one that it misses.
func planOf(seed uint64) faultPlan {
	random := rand.New(rand.NewPCG(seed, 0))
	crawlers := slices.Sorted(maps.Keys(lenientCrawlers))
	plan := faultPlan{
		crawler: crawlers[seed%uint64(len(crawlers))],
		scheme:  []string{"http", "https"}[random.IntN(2)],
		faults:  map[int]fault{},
	}
	kinds := []faultKind{faultKinds[seed%uint64(len(faultKinds))]}
	if random.IntN(3) == 0 {
		kinds = append(kinds, faultKinds[random.IntN(len(faultKinds))])
	}
	pages := random.Perm(pagesUnderFaults)
	for i, kind := range kinds {
		plan.faults[pages[i]] = fault{kind: kind, isMidBody: random.IntN(2) == 0, isLasting: random.IntN(3) == 0}
	}
	return plan
}

// timeout is short only if the crawl has to wait for it, so that a busy machine fails no crawl without faults.
// It is still well above the two seconds of silence by which the gateway tells a stalled body from one that flows.
func (p faultPlan) timeout() int {
	for _, f := range p.faults {
		if f.kind == stall {
			return 6
		}
	}
	return 60
}

func (p faultPlan) String() string {
	text := p.crawler + " over " + p.scheme
	for _, page := range slices.Sorted(maps.Keys(p.faults)) {
		f := p.faults[page]
		text += fmt.Sprintf("; at page %d, %s (mid-body: %t, lasting: %t)", page, f.kind, f.isMidBody, f.isLasting)
	}
	return text
}

// The crawls use no plain tunnels, in which the run sees no status. To repeat one, add -first-seed N -seeds 1.
func TestRandomFaults_NeverLetAChangedOutputExitWithZero(t *testing.T) {
	t.Parallel()
	f, squids := startUnpacedFleet(t)
	copyClients(f)
	wholeOutputs := map[string][]string{}
	for crawler := range lenientCrawlers {
		output, s := crawlUnderFaults(f, squids, faultPlan{crawler: crawler, scheme: "https"})
		require.Zero(t, s.ExitCode, crawler)
		require.Len(t, output, 2*pagesUnderFaults, crawler)
		wholeOutputs[crawler] = output
	}

	var changed, recovered int
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		plan := planOf(seed)
		output, s := crawlUnderFaults(f, squids, plan)
		isWhole := slices.Equal(output, wholeOutputs[plan.crawler])
		t.Logf("seed %d: whole: %t, exit code %d, missing %v: %s", seed, isWhole, s.ExitCode, s.Missing.Causes, plan)
		if !isWhole {
			changed++
			assert.NotZero(t, s.ExitCode, "seed %d: %s\nThe output is %.20q", seed, plan, output)
		} else if s.ExitCode == 0 && s.Lost > 0 {
			recovered++
		}
	}

	if *seeds >= uint64(len(faultKinds)) {
		assert.Positive(t, changed, "no fault has changed an output")
		assert.Positive(t, recovered, "no crawl has made up for a lost request and exited with 0")
	}
}

// crawlUnderFaults returns the crawler's lines, sorted. The fleet is at full strength again afterwards.
func crawlUnderFaults(f *folder, squids []*testexit.Squid, plan faultPlan) (output []string, _ summary) {
	t := f.T
	t.Helper()
	site := startPlannedSite(t, plan)
	defer site.close()
	script := fmt.Sprintf("export TIMEOUT=%d; exec >output; %s", plan.timeout(), lenientCrawlers[plan.crawler])
	args := []string{"--no-proxy", "", "--", "sh", "-c", script, "sh"}
	for page := range pagesUnderFaults {
		args = append(args, fmt.Sprintf("%s://%s/pages?page=%d", plan.scheme, site.address, page))
	}

	r := f.start(args...)
	deadline := time.Now().Add(fleettest.Timeout)
	for r.Running() && time.Now().Before(deadline) {
		select {
		case order := <-site.orders:
			strikeFleet(f, squids, order.kind)
			close(order.done)
		case <-time.After(fleettest.Tick):
		}
	}
	s := r.await()
	require.Equal(t, new(0), s.CommandExitCode, "%s: the crawler itself has failed", plan)
	return slices.Sorted(strings.Lines(f.Read("output"))), s
}

func strikeFleet(f *folder, squids []*testexit.Squid, kind faultKind) {
	switch kind {
	case workerRestart:
		f.CLI("restart")
	case workerKilled:
		f.killWorker()
	case exitKilled:
		killAndStart(squids[:1])
	default:
		killAndStart(squids)
	}
}

func killAndStart(squids []*testexit.Squid) {
	for _, squid := range squids {
		squid.Kill()
	}
	for _, squid := range squids {
		squid.Start()
	}
}

// plannedSite carries out a faultPlan. Unlike a testsite.Site, it can close its port and open it again.
type plannedSite struct {
	t       *testing.T
	plan    faultPlan
	tls     *tls.Config
	address string
	// orders has the faults of the fleet. They are left to the test's goroutine, which alone may fail the test.
	orders chan faultOrder

	mu          sync.Mutex
	servers     []*http.Server // only the last can be listening
	isListening bool
	isClosed    bool
	asked       map[int]bool
}

type faultOrder struct {
	kind faultKind
	done chan struct{}
}

func startPlannedSite(t *testing.T, plan faultPlan) *plannedSite {
	ip := testsite.OwnAddress()
	s := &plannedSite{
		t:       t,
		plan:    plan,
		tls:     testsite.WithHTTP2(testsite.CA(t).Issue(t, ip)),
		address: net.JoinHostPort(ip, strconv.Itoa(fleettest.Port(t))),
		orders:  make(chan faultOrder, len(plan.faults)),
		asked:   map[int]bool{},
	}
	s.listen()
	return s
}

func (s *plannedSite) listen() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed || s.isListening {
		return
	}
	listener, err := net.Listen("tcp", s.address)
	if !assert.NoError(s.t, err) {
		return
	}
	if s.plan.scheme == "https" {
		listener = tls.NewListener(listener, s.tls)
	}
	server := &http.Server{Handler: s, ReadHeaderTimeout: fleettest.Timeout, ErrorLog: log.New(io.Discard, "", 0)}
	s.isListening = true
	s.servers = append(s.servers, server)
	go func() { _ = server.Serve(listener) }()
}

// refuse closes the port and the idle connections, and lets the responses that have begun finish.
func (s *plannedSite) refuse(isLasting bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	server := s.servers[len(s.servers)-1]
	withoutWaiting, cancel := context.WithCancel(s.t.Context())
	cancel()
	_ = server.Shutdown(withoutWaiting)
	s.isListening = false
	if !isLasting {
		time.AfterFunc(downTime, s.listen)
	}
}

func (s *plannedSite) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = true
	for _, server := range s.servers {
		_ = server.Close()
	}
}

// faultAt returns the zero fault if this request for a page meets none.
func (s *plannedSite) faultAt(page int) fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	isRetry := s.asked[page]
	s.asked[page] = true
	f := s.plan.faults[page]
	if isRetry && (!f.isLasting || f.kind.isOfFleet()) {
		return fault{}
	}
	return f
}

func (k faultKind) isOfFleet() bool {
	return k == exitKilled || k == allExitsKilled || k == workerRestart || k == workerKilled
}

func (s *plannedSite) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	page, err := strconv.Atoi(req.FormValue("page"))
	if err != nil {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	f := s.faultAt(page)
	switch f.kind {
	case serverError:
		http.Error(w, "error", http.StatusInternalServerError)
	case unavailable:
		http.Error(w, "error", http.StatusServiceUnavailable)
	case rateLimit:
		w.Header().Set("Retry-After", "1")
		http.Error(w, "error", http.StatusTooManyRequests)
	case denial:
		http.Error(w, "error", http.StatusForbidden)
	default:
		s.servePage(w, req, page, f)
	}
}

func (s *plannedSite) servePage(w http.ResponseWriter, req *http.Request, page int, f fault) {
	w.Header().Set("Content-Type", "text/plain")
	if !f.isMidBody {
		s.strike(req, f)
	}
	// Every other page is so long that its start reaches the crawler, whatever the buffers on the way.
	_, _ = fmt.Fprintf(w, "page %d begins%s\n", page, strings.Repeat(".", page%2*longPageBytes))
	if f.isMidBody {
		_ = http.NewResponseController(w).Flush()
		s.strike(req, f)
	}
	_, _ = fmt.Fprintf(w, "page %d ends\n", page)
}

// strike returns if the site is to go on with its response.
func (s *plannedSite) strike(req *http.Request, f fault) {
	switch {
	case f.kind == hangUp:
		panic(http.ErrAbortHandler)
	case f.kind == stall:
		<-req.Context().Done()
		panic(http.ErrAbortHandler)
	case f.kind == refusal:
		s.refuse(f.isLasting)
	case f.kind.isOfFleet():
		order := faultOrder{kind: f.kind, done: make(chan struct{})}
		s.orders <- order
		select {
		case <-order.done:
		case <-time.After(downTime): // a restart waits for this response
		}
	}
}
