package runport

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/runlink"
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
// Workers are counted across all sites, because those of one crawler come to a paused site one after another, and each
// may obey. But they are counted for each ClientKind, or wget would have to lose a page for each worker of a Scrapy in
// the same run.
//
// Holding is a bet that the site will serve the crawl again, and the bill runs meanwhile. So it also needs a site that
// has served this run lately. A site that was paused before the run's first request has had no chance to, and counts as
// if it had.

const (
	// maxHold is how long after a site's last page a pause may end. It has room for the longest pause, and for the
	// shorter ones that may lead up to it.
	maxHold = 20 * time.Minute
	// retryAfterSlack is how early a crawler that obeys may return, because a date in Retry-After has whole seconds.
	retryAfterSlack = 2 * time.Second
	// quietTime is how long no request must have arrived, for several waiting workers to be taken for all.
	quietTime = 30 * time.Second

	// These bound the memory at a few megabytes. A site that has been forgotten counts as a new one.
	maxSites     = 20_000
	maxToldPages = 10_000
)

// pauses is what a run has shown about its crawlers and its sites.
type pauses struct {
	mu            sync.Mutex
	allWorkers    workerCount
	workersByKind [clientKinds]workerCount
	sites         *lru.Cache[string, *crawledSite]
	toldPages     *lru.Cache[uint64, time.Time] // the end of each page's Retry-After
	newHolds      runlink.Holds                 // since TakeHolds
}

// workerCount counts the requests that wait for a turn or a response.
type workerCount struct{ now, most int }

func (c *workerCount) add() {
	c.now++
	c.most = max(c.most, c.now)
}

// crawledSite is a site that the run has sent a request for.
type crawledSite struct {
	// holdUntil is the latest end of a pause that is waited for. It is zero if the site has given no reason to wait.
	holdUntil time.Time
	visits    [clientKinds]*visit // nil for a kind that has not come
}

func (s *crawledSite) visitOf(kind ClientKind) *visit {
	if s.visits[kind] == nil {
		s.visits[kind] = new(visit)
	}
	return s.visits[kind]
}

// visit is what one kind of client has shown at one site.
type visit struct {
	workers   int
	arrivedAt time.Time   // of the latest
	toldUntil []time.Time // the ends of the latest Retry-Afters, but no more than the crawler has workers
	// isParallel is set once a worker has been told to wait while another was at the site.
	isParallel bool
	// showsAllWorkers is set while the kind's workerCount.most can be trusted.
	showsAllWorkers bool

	ignoresRetryAfter bool
}

// Worker is one of the crawler's workers, while it waits for a page.
type Worker struct {
	pauses *pauses
	count  *workerCount // of its kind
	visit  *visit       // nil if the site is unknown, as one is that gets only relayed tunnels
	page   uint64
}

// KnowsSite reports whether NoteFirstRequest would change nothing.
func (p *Port) KnowsSite(name string) bool {
	p.pauses.mu.Lock()
	defer p.pauses.mu.Unlock()
	return p.pauses.site(name) != nil
}

// NoteFirstRequest records whether a site is already paused at the run's first request for it. Another run or worker
// has then met the pause, and this run waits for it as that one would have.
func (p *Port) NoteFirstRequest(name string, isPaused bool) {
	ps := &p.pauses
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.site(name) != nil {
		return
	}
	site := ps.addSite(name)
	if isPaused {
		site.holdUntil = time.Now().Add(maxHold)
	}
}

// BeginWork records that a request for a page has arrived. page is the hash of its URL, or 0 if that does not tell the
// page. The caller must call End.
func (p *Port) BeginWork(siteName string, kind ClientKind, page uint64) *Worker {
	ps := &p.pauses
	ps.mu.Lock()
	defer ps.mu.Unlock()
	w := &Worker{pauses: ps, count: &ps.workersByKind[kind], page: page}
	w.count.add()
	ps.allWorkers.add()

	site := ps.site(siteName)
	if site == nil {
		return w
	}
	w.visit = site.visitOf(kind)
	w.visit.workers++
	w.visit.arrivedAt = time.Now()
	if w.repeatsPageEarly() || w.isOneTooMany() {
		w.visit.ignoresRetryAfter = true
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
	v := w.visit
	v.toldUntil = slices.DeleteFunc(v.toldUntil, func(end time.Time) bool {
		return time.Until(end) <= retryAfterSlack
	})
	return v.showsAllWorkers && len(v.toldUntil)+v.workers > w.count.most
}

// NoteRetryAfter records that the site tells w to wait. Like NoteRefused and End, it does nothing if w is nil.
func (w *Worker) NoteRetryAfter(wait time.Duration) { w.tell(wait, false) }

// NoteRefused records that the gateway tells w to wait.
func (w *Worker) NoteRefused(wait time.Duration) { w.tell(wait, true) }

func (w *Worker) tell(wait time.Duration, isRefusal bool) {
	if w == nil || w.visit == nil {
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

	v := w.visit
	if len(v.toldUntil) >= w.count.most {
		v.toldUntil = slices.Delete(v.toldUntil, 0, 1)
	}
	v.toldUntil = append(v.toldUntil, end)
	if v.workers > 1 {
		v.isParallel = true
	}
	// The gateway's 429 comes after a wait, in which other workers can turn up. The site's answer shows nothing of them.
	if isRefusal {
		v.showsAllWorkers = !v.isParallel || time.Since(v.arrivedAt) >= quietTime
	}
}

// End records that w has its answer.
func (w *Worker) End() {
	if w == nil {
		return
	}
	w.pauses.mu.Lock()
	defer w.pauses.mu.Unlock()
	w.pauses.allWorkers.now--
	w.count.now--
	if w.visit != nil {
		w.visit.workers--
	}
}

// Workers returns the most pages that the crawler has waited for at once. It is 0 if p is nil.
func (p *Port) Workers() int {
	if p == nil {
		return 0
	}
	p.pauses.mu.Lock()
	defer p.pauses.mu.Unlock()
	return p.pauses.allWorkers.most
}

// NoteServed records that a site has served a page.
func (p *Port) NoteServed(name string) {
	p.pauses.mu.Lock()
	defer p.pauses.mu.Unlock()
	p.pauses.addSite(name).holdUntil = time.Now().Add(maxHold)
}

// HoldsThroughPause reports whether a client's requests should wait for a site's pause, of which so much is left.
func (p *Port) HoldsThroughPause(name string, kind ClientKind, left time.Duration) bool {
	ps := &p.pauses
	ps.mu.Lock()
	defer ps.mu.Unlock()
	site := ps.site(name)
	if site == nil || !site.visitOf(kind).ignoresRetryAfter {
		return false
	}
	if time.Now().Add(left).After(site.holdUntil) {
		return false
	}
	ps.newHolds.Add(runlink.Hold{Site: name, ClientKind: int(kind), Until: site.holdUntil})
	return true
}

// TakeHolds returns those that HoldsThroughPause has granted since the previous call.
func (p *Port) TakeHolds() []runlink.Hold {
	p.pauses.mu.Lock()
	defer p.pauses.mu.Unlock()
	taken := p.pauses.newHolds.List()
	p.pauses.newHolds = runlink.Holds{}
	return taken
}

// ResumeHolds applies what TakeHolds has returned in an earlier worker. The crawler would otherwise have to show again
// that it ignores Retry-After, and the 429 for that would take the last try of Scrapy's waiting pages.
func (p *Port) ResumeHolds(holds []runlink.Hold) {
	p.pauses.mu.Lock()
	defer p.pauses.mu.Unlock()
	for _, hold := range holds {
		site := p.pauses.addSite(hold.Site)
		site.holdUntil = timing.Latest(site.holdUntil, hold.Until)
		isKnownKind := hold.ClientKind >= 0 && hold.ClientKind < int(clientKinds) // the worker may be of another release
		if isKnownKind {
			site.visitOf(ClientKind(hold.ClientKind)).ignoresRetryAfter = true
		}
	}
}

// site returns nil if the site is unknown. It needs the lock, as does addSite.
func (ps *pauses) site(name string) *crawledSite {
	if ps.sites == nil {
		return nil
	}
	site, _ := ps.sites.Get(name)
	return site
}

// addSite returns the known site, if there is one.
func (ps *pauses) addSite(name string) *crawledSite {
	if site := ps.site(name); site != nil {
		return site
	}
	if ps.sites == nil {
		ps.sites = lru.New[string, *crawledSite](maxSites)
	}
	site := new(crawledSite)
	ps.sites.Add(strings.Clone(name), site)
	return site
}
