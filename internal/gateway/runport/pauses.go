package runport

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
)

// This file decides whether a run's request waits for the end of a pause that outlasts gateway.siteWait.
//
// The gateway's 429 suits a crawler that obeys Retry-After, and a wait could only run into its timeout. But Scrapy,
// wget and most scripts ignore that header, and would spend their whole queue on 429s. So a crawler's requests are held
// once it has shown that it is of the second kind, in one of two ways:
//
//   - It repeats a URL before the Retry-After for that URL is over. Scrapy does.
//   - It sends a request although each of its workers is busy or has been told to wait. wget does.
//
// The second needs the number of workers, and the most requests under way at once can be far below that: threads may
// sleep between pages, or a new task may start every few seconds. So that number is trusted only if a refusal has come
// after a wait in which no other worker has turned up.
//
// Holding is a bet that the site will serve the crawl again, and the bill runs meanwhile. So it also needs a site that
// has served this run lately, and has not asked for more time than the gateway would give it.

const (
	// maxHold is how long after a site's last page a pause may end. It has room for the longest pause, and for the
	// shorter ones that may lead up to it.
	maxHold = 20 * time.Minute
	// retryAfterSlack is how early a crawler that obeys may return, because a date in Retry-After has whole seconds.
	retryAfterSlack = 2 * time.Second
	// quietTime is how long no request must have arrived, for several waiting workers to be taken for all.
	quietTime = 30 * time.Second

	// These bound the memory at a few megabytes. A site that has been forgotten is not waited for.
	maxServingSites = 20_000
	maxToldPages    = 10_000
)

// pauses is what a run has shown about its crawler and its sites.
type pauses struct {
	mu          sync.Mutex
	workers     int // requests that wait for a turn or a response
	mostWorkers int
	sites       *lru.Cache[string, *servingSite]
	toldPages   *lru.Cache[uint64, time.Time] // the end of each page's Retry-After
}

// servingSite is a site that has served the run.
type servingSite struct {
	servedAt time.Time // zero if it has since asked for too long a pause
	// dismissedAt is when it has last asked for that. A request that was under way then does not take it back.
	dismissedAt time.Time

	workers   int
	arrivedAt time.Time   // of the latest
	toldUntil []time.Time // the ends of the latest Retry-Afters, but no more than the crawler has workers
	// isParallel is set once a worker has been told to wait while another was at the site.
	isParallel bool
	// showsAllWorkers is set while pauses.mostWorkers can be trusted.
	showsAllWorkers bool

	ignoresRetryAfter bool
}

// Worker is one of the crawler's workers, while it waits for a page.
type Worker struct {
	pauses *pauses
	site   *servingSite // nil if the site had served nothing when the request arrived
	page   uint64
}

// BeginWork records that a request for a page has arrived. page is the hash of its URL, or 0 if that does not tell the
// page. The caller must call End.
func (p *Port) BeginWork(siteName string, page uint64) *Worker {
	ps := &p.pauses
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.workers++
	ps.mostWorkers = max(ps.mostWorkers, ps.workers)

	w := &Worker{pauses: ps, site: ps.site(siteName), page: page}
	if w.site != nil {
		w.site.workers++
		w.site.arrivedAt = time.Now()
		if w.repeatsPageEarly() || w.isOneTooMany() {
			w.site.ignoresRetryAfter = true
		}
	}
	return w
}

// repeatsPageEarly needs the lock, as does isOneTooMany.
func (w *Worker) repeatsPageEarly() bool {
	if w.pauses.toldPages == nil {
		return false
	}
	end, wasTold := w.pauses.toldPages.Peek(w.page)
	return wasTold && time.Until(end) > retryAfterSlack
}

func (w *Worker) isOneTooMany() bool {
	site := w.site
	site.toldUntil = slices.DeleteFunc(site.toldUntil, func(end time.Time) bool {
		return time.Until(end) <= retryAfterSlack
	})
	return site.showsAllWorkers && len(site.toldUntil)+site.workers > w.pauses.mostWorkers
}

// NoteRetryAfter records that the site tells w to wait. Like NoteRefused and End, it does nothing if w is nil.
func (w *Worker) NoteRetryAfter(wait time.Duration) { w.tell(wait, false) }

// NoteRefused records that the gateway tells w to wait.
func (w *Worker) NoteRefused(wait time.Duration) { w.tell(wait, true) }

func (w *Worker) tell(wait time.Duration, isRefusal bool) {
	if w == nil || w.site == nil {
		return
	}
	ps := w.pauses
	ps.mu.Lock()
	defer ps.mu.Unlock()
	end := time.Now().Add(wait)

	if w.page != 0 {
		if ps.toldPages == nil {
			ps.toldPages = lru.New[uint64, time.Time](maxToldPages)
		}
		ps.toldPages.Add(w.page, end)
	}

	site := w.site
	if len(site.toldUntil) >= ps.mostWorkers {
		site.toldUntil = slices.Delete(site.toldUntil, 0, 1)
	}
	site.toldUntil = append(site.toldUntil, end)
	if site.workers > 1 {
		site.isParallel = true
	}
	// The gateway's 429 comes after a wait, in which other workers can turn up. The site's answer shows nothing of them.
	if isRefusal {
		site.showsAllWorkers = !site.isParallel || time.Since(site.arrivedAt) >= quietTime
	}
}

// End records that w has its answer.
func (w *Worker) End() {
	if w == nil {
		return
	}
	w.pauses.mu.Lock()
	defer w.pauses.mu.Unlock()
	w.pauses.workers--
	if w.site != nil {
		w.site.workers--
	}
}

// Workers returns the most pages that the crawler has waited for at once. It is 0 if p is nil.
func (p *Port) Workers() int {
	if p == nil {
		return 0
	}
	p.pauses.mu.Lock()
	defer p.pauses.mu.Unlock()
	return p.pauses.mostWorkers
}

// NoteServed records that a site has served a page that was requested at a given time.
func (p *Port) NoteServed(name string, sent time.Time) {
	ps := &p.pauses
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.sites == nil {
		ps.sites = lru.New[string, *servingSite](maxServingSites)
	}
	site := ps.site(name)
	if site == nil {
		site = new(servingSite)
		ps.sites.Add(strings.Clone(name), site)
	}
	if sent.After(site.dismissedAt) {
		site.servedAt = time.Now()
	}
}

// NoteDismissed records that a site has asked for a longer pause than the gateway makes.
func (p *Port) NoteDismissed(name string) {
	p.pauses.mu.Lock()
	defer p.pauses.mu.Unlock()
	if site := p.pauses.site(name); site != nil {
		site.servedAt = time.Time{}
		site.dismissedAt = time.Now()
	}
}

// HoldsThroughPause reports whether the run's requests should wait for a site's pause, of which so much is left.
func (p *Port) HoldsThroughPause(name string, left time.Duration) bool {
	p.pauses.mu.Lock()
	defer p.pauses.mu.Unlock()
	site := p.pauses.site(name)
	if site == nil || !site.ignoresRetryAfter {
		return false
	}
	return !time.Now().Add(left).After(site.servedAt.Add(maxHold))
}

// site returns nil if the site has never served the run. It needs the lock.
func (ps *pauses) site(name string) *servingSite {
	if ps.sites == nil {
		return nil
	}
	site, _ := ps.sites.Get(name)
	return site
}
