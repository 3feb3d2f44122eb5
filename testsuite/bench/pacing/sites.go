package pacing

import (
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"path"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// siteKind is a kind of site, by its name in the table.
type siteKind string

const (
	healthy siteKind = "Healthy"
	broken  siteKind = "Partly broken"
	limited siteKind = "Limited"
	crowded siteKind = "Crowded"
	slow    siteKind = "Slow"
)

var siteKinds = []siteKind{healthy, broken, limited, crowded, slow}

const (
	pageTime       = 100 * time.Millisecond
	brokenInterval = 50 // pages

	// crowdedVisitorRate is in visitors a second. nginx admits one request a second to the crowded site.
	crowdedVisitorRate = 1.2

	slowWorkers         = 2
	slowPageTime        = 3 * time.Second
	slowVisitorInterval = 7 * time.Second

	// visitorPath is what other visitors ask for. The crawlers ask for /pages/NUMBER.
	visitorPath = "/home"
)

// site is the copy of a kind of site that one crawler gets. nginx serves it at url, and passes requests to its backend.
type site struct {
	pair
	ip, url string
	backend *testsite.Site

	// workers has an element for each busy worker of a slow site.
	workers chan struct{}
	// crawlStarted is closed when the backend gets its first request, which is the crawler's.
	crawlStarted chan struct{}
	// closing ends the work that the backend has left, which can be minutes of it.
	closing chan struct{}
}

// startSite starts the backend. The caller must close the site.
func startSite(p pair, port int) (_ *site, err error) {
	ip := testsite.OwnAddress()
	s := &site{
		pair: p, ip: ip, url: "https://" + ip + ":" + strconv.Itoa(port),
		workers:      make(chan struct{}, slowWorkers),
		crawlStarted: make(chan struct{}),
		closing:      make(chan struct{}),
	}
	noteStart := sync.OnceFunc(func() { close(s.crawlStarted) })
	answer := func(w http.ResponseWriter, r *http.Request, _ testsite.Visit) {
		noteStart()
		s.answer(w, r)
	}
	s.backend, err = testsite.Serve(testsite.Options{Answer: answer, Logs: testsite.LogNothing})
	return s, err
}

func (s *site) close() {
	close(s.closing)
	s.backend.Close()
}

// answer ignores the request's context. Like PHP-FPM or Gunicorn, the backend does not notice that nginx has stopped
// waiting, so an abandoned request still takes its turn and its time.
func (s *site) answer(w http.ResponseWriter, r *http.Request) {
	work := pageTime
	if s.kind == slow {
		work = slowPageTime
		s.workers <- struct{}{}
		defer func() { <-s.workers }()
	}
	select {
	case <-time.After(work):
	case <-s.closing:
	}

	page, _ := strconv.Atoi(path.Base(r.URL.Path)) // a visitor gets page 0
	if s.kind == broken && page%brokenInterval == brokenInterval/2 {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = io.WriteString(w, "A page.\n")
}

// visitorArrivals returns when other visitors come, counted from the start of the crawl. Every crawler meets the same.
func (k siteKind) visitorArrivals(duration time.Duration) (arrivals []time.Duration) {
	var nextGap func() time.Duration
	switch k {
	case crowded:
		random := rand.New(rand.NewPCG(1, 1)) //nolint:gosec // seeded, so that runs can be compared
		nextGap = func() time.Duration {
			return time.Duration(random.ExpFloat64() / crowdedVisitorRate * float64(time.Second))
		}
	case slow:
		nextGap = func() time.Duration { return slowVisitorInterval }
	default:
		return nil
	}
	for at := nextGap(); at < duration; at += nextGap() {
		arrivals = append(arrivals, at)
	}
	return arrivals
}

// sendVisitors sends each visitor at its time, whether or not the earlier ones have their answers. None retries.
func (s *site) sendVisitors(ctx context.Context, client *http.Client, duration time.Duration) error {
	visitors, ctx := errgroup.WithContext(ctx)
	for _, arrival := range s.kind.visitorArrivals(duration) {
		visitors.Go(func() error {
			if err := sleep.For(ctx, arrival); err != nil {
				return err
			}
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+visitorPath, http.NoBody)
			if err != nil {
				return err
			}
			response, err := client.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			_, err = io.Copy(io.Discard, response.Body)
			return err
		})
	}
	return visitors.Wait()
}
