//go:build tools

package nights

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/slowcloud"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const (
	resumedPages  = 40
	parallelPages = 3
	stopsPerNight = 2
	// A run that is stopped gets between these numbers of new pages. The least is more than a stop may repeat.
	fewestNewPages, mostNewPages = 5, 14
)

// stop is a way to end a run whose crawl the site is holding.
type stop struct {
	name   string
	strike func(f *fixture, run *fleettest.Process, site *stoppingSite)
}

var stops = []stop{
	{"SIGTERM", func(_ *fixture, run *fleettest.Process, _ *stoppingSite) { run.Signal(syscall.SIGTERM) }},
	{"SIGINT", func(_ *fixture, run *fleettest.Process, _ *stoppingSite) { run.Signal(syscall.SIGINT) }},
	{"a kill of run", func(_ *fixture, run *fleettest.Process, _ *stoppingSite) { run.Kill() }},
	{"server errors", func(_ *fixture, _ *fleettest.Process, site *stoppingSite) { close(site.fails) }},
	{"a crash of the crawler", func(f *fixture, _ *fleettest.Process, _ *stoppingSite) {
		pid, err := strconv.Atoi(strings.TrimSpace(f.Read("crawler.pid")))
		require.NoError(f.T, err)
		require.NoError(f.T, syscall.Kill(pid, syscall.SIGKILL))
	}},
	{"the loss of the fleet", func(f *fixture, _ *fleettest.Process, _ *stoppingSite) { f.killFleet() }},
	{"a kill of run and the fleet", func(f *fixture, run *fleettest.Process, _ *stoppingSite) {
		run.Signal(syscall.SIGSTOP) // so that it cannot delete the VMs
		f.killFleet()
		run.Kill()
	}},
}

func (f *fixture) killFleet() {
	var host struct{ PID int }
	require.NoError(f.T, json.Unmarshal([]byte(f.Read("state/running.json")), &host))
	require.NoError(f.T, syscall.Kill(host.PID, syscall.SIGKILL))
}

// stoppingSite serves one run. It answers some requests with their paths, and holds all later ones.
type stoppingSite struct {
	limit    int64
	requests atomic.Int64
	fails    chan struct{} // closing it ends each hold with a server error
}

func (f *fixture) servePages(limit int) *stoppingSite {
	s := &stoppingSite{limit: int64(limit), fails: make(chan struct{})}
	f.pages.Store(new(testsite.Answer(s.serve)))
	return s
}

func (s *stoppingSite) serve(w http.ResponseWriter, r *http.Request, v testsite.Visit) {
	if s.requests.Add(1) <= s.limit {
		_, _ = io.WriteString(w, v.Path)
		return
	}
	select {
	case <-s.fails:
	case <-r.Context().Done():
	}
	w.WriteHeader(http.StatusInternalServerError)
}

func (s *stoppingSite) isHolding() bool { return s.requests.Load() > s.limit }

func (s *stoppingSite) served() int { return int(min(s.requests.Load(), s.limit)) }

// startResumedCrawl starts a run whose command writes each page to a file in the directory "pages".
func (f *fixture) startResumedCrawl() *fleettest.Process {
	script := fmt.Sprintf(`echo $$ >crawler.pid; rm -rf pages
		exec curl -fsS --parallel --parallel-max %d --create-dirs -o 'pages/#1' "$0/page/[1-%d]"`,
		parallelPages, resumedPages)
	return f.start("run", "--resume", "12h", "--no-proxy", "", "--summary", "summary.json", "--missing", "missing.jsonl",
		"--", "sh", "-c", script, f.site.Secure.URL)
}

// The nights take the ways to stop from one shuffled list, so that together they try all.
func TestResume_MakesAStoppedNightWholeAndLeavesNoVM(t *testing.T) {
	t.Parallel()
	order := rand.New(rand.NewPCG(0, 0)).Perm(len(stops))
	for i, providerType := range slowcloud.Types() {
		var planned []stop
		for n := range stopsPerNight {
			planned = append(planned, stops[order[(i*stopsPerNight+n)%len(stops)]])
		}
		t.Run(providerType, func(t *testing.T) {
			t.Parallel()
			takeTurn(t)
			stopAndResume(t, providerType, uint64(i+1), planned)
		})
	}
}

func stopAndResume(t *testing.T, providerType string, seed uint64, planned []stop) {
	const replicas, maxInstances = 2, 5
	f := newFixture(t, providerType, slowcloud.Profile{Seed: seed}, replicas, maxInstances)
	random := rand.New(rand.NewPCG(seed, 0))

	var servedEarlier int
	for _, stop := range planned {
		site := f.servePages(fewestNewPages + random.IntN(mostNewPages-fewestNewPages+1))
		t.Logf("%s after %d new pages", stop.name, site.limit)
		run := f.startResumedCrawl() // at once, as a retry does, even if a killed run's fleet is still deleting its VMs
		f.await(run, site.isHolding)
		require.True(t, site.isHolding(), "the run has ended by itself")
		stop.strike(f, run, site)
		require.NotZero(t, f.exitCode(run))
		servedEarlier += site.served()
	}

	site := f.servePages(2 * resumedPages)
	require.Zero(t, f.exitCode(f.startResumedCrawl()))
	for page := 1; page <= resumedPages; page++ {
		require.Equal(t, fmt.Sprint("/page/", page), f.Read(fmt.Sprint("pages/", page)))
	}
	require.Empty(t, f.Read("missing.jsonl"))
	repeats := servedEarlier + site.served() - resumedPages
	t.Logf("the site has served %d pages twice", repeats)
	require.LessOrEqual(t, repeats, len(planned)*(parallelPages-1), "more than were on their way beside the held one")

	var summary struct{ Total struct{ FromDisk int } }
	require.NoError(t, json.Unmarshal([]byte(f.Read("summary.json")), &summary))
	require.Equal(t, resumedPages-site.served(), summary.Total.FromDisk)
	histories, err := filepath.Glob(f.Path("state/resume/*"))
	require.NoError(t, err)
	require.Empty(t, histories)
	require.Zero(t, f.cloud.VMs(), "VMs are left")
	require.LessOrEqual(t, f.cloud.Peak(), maxInstances)
}
