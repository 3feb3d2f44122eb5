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
// wget and most scripts ignore that header, and would spend their whole queue on 429s. The two kinds can be told apart
// by counting. A crawler that obeys has a worker asleep for each Retry-After that is still running. If that accounts
// for all of its workers, and yet another request comes, it does not obey, and its requests are held.
//
// Holding is a bet that the site will serve the crawl again, and the bill runs meanwhile. So it needs a site that has
// served this run lately, and has not asked for more time than the gateway would give it.

const (
	// maxHold is how long after a site's last page a pause may end. It has room for the longest pause, and for the
	// shorter ones that may lead up to it.
	maxHold = 20 * time.Minute
	// maxServingSites bounds the memory at a few megabytes. A site that has been forgotten is not waited for.
	maxServingSites = 20_000
)

// pauses is what a run has shown about its crawler and its sites.
type pauses struct {
	mu          sync.Mutex
	workers     int // requests that wait for a turn or a response
	mostWorkers int
	sites       *lru.Cache[string, *servingSite]
}

// servingSite is a site that has served the run.
type servingSite struct {
	servedAt time.Time // zero if it has since asked for too long a pause
	// dismissedAt is when it has last asked for that. A request that was under way then does not take it back.
	dismissedAt time.Time
	// toldUntil has the end of each Retry-After that the crawler has got, but no more than it has workers.
	toldUntil         []time.Time
	ignoresRetryAfter bool
}

// BeginWork records that one of the crawler's workers is waiting for a page. EndWork must follow.
func (p *Port) BeginWork() {
	p.pauses.mu.Lock()
	defer p.pauses.mu.Unlock()
	p.pauses.workers++
	p.pauses.mostWorkers = max(p.pauses.mostWorkers, p.pauses.workers)
}

// EndWork undoes BeginWork.
func (p *Port) EndWork() {
	p.pauses.mu.Lock()
	defer p.pauses.mu.Unlock()
	p.pauses.workers--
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

// NoteServed records that a site has served a request that was sent at a given time.
func (p *Port) NoteServed(name string, sent time.Time) {
	ps := &p.pauses
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.sites == nil {
		ps.sites = lru.New[string, *servingSite](maxServingSites)
	}
	site, found := ps.sites.Get(name)
	if !found {
		site = new(servingSite)
		ps.sites.Add(strings.Clone(name), site)
	}
	if sent.After(site.dismissedAt) {
		site.servedAt = time.Now()
	}
}

// NoteRetryAfter records that one of the crawler's workers is due to be told to wait, by a site or by the gateway.
func (p *Port) NoteRetryAfter(name string, wait time.Duration) {
	p.pauses.update(name, func(site *servingSite) {
		now := time.Now()
		site.toldUntil = slices.DeleteFunc(site.toldUntil, func(end time.Time) bool { return !end.After(now) })
		if len(site.toldUntil) < p.pauses.mostWorkers {
			site.toldUntil = append(site.toldUntil, now.Add(wait))
			return
		}
		site.ignoresRetryAfter = true
	})
}

// NoteDismissed records that a site has asked for a longer pause than the gateway makes.
func (p *Port) NoteDismissed(name string) {
	p.pauses.update(name, func(site *servingSite) {
		site.servedAt = time.Time{}
		site.dismissedAt = time.Now()
	})
}

// HoldsThroughPause reports whether the run's requests should wait for a site's pause, of which so much is left.
func (p *Port) HoldsThroughPause(name string, left time.Duration) (holds bool) {
	p.pauses.update(name, func(site *servingSite) {
		endsInTime := !time.Now().Add(left).After(site.servedAt.Add(maxHold))
		holds = site.ignoresRetryAfter && endsInTime
	})
	return holds
}

// update calls change with the lock, unless the site has never served the run.
func (ps *pauses) update(name string, change func(*servingSite)) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.sites == nil {
		return
	}
	if site, found := ps.sites.Get(name); found {
		change(site)
	}
}
