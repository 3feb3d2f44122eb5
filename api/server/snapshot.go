package server

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/api/discovery"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

const (
	refreshPeriod = 5 * time.Second
	// waitedPeriod is between two refreshes while somebody waits for a change.
	waitedPeriod   = time.Second
	refreshTimeout = 4 * time.Second // the least that one has
	// A large fleet is listed page after page, for some tenths of a millisecond each Proxy.
	// The first list of all has so long, and later ones so many times what the last one
	// took, or was given up after, or what the longest took: any of them may have to list
	// everything, and a list that comes late is better than none.
	firstTimeout = 30 * time.Second
	slower       = 3
	// staleAfter marks a list as stale although no refresh has failed: one hangs, or
	// the process slept.
	staleAfter = 2 * refreshPeriod
	// unknownAfter is where an old list becomes a guess. It is then no answer at all.
	unknownAfter = 60 * time.Second
	// wakeDelay lets a burst of writes wake long polls and event streams only once.
	wakeDelay = 250 * time.Millisecond
)

// snapshot is the list of discovery in memory: the last listing with the overlay applied.
// Readers never call the fleet. A write only outdates the list; the next reader rebuilds it.
type snapshot struct {
	fleet Fleet
	clock Clock
	log   *slog.Logger
	last  atomic.Pointer[list] // nil: never loaded
	took  atomic.Int64         // the last refresh, good or not; nanoseconds
	most  atomic.Int64         // the longest that was good: one that lists everything
	news  news
	// ending is closed when the server takes no new request: who waits is answered.
	ending chan struct{}
	// after is closed when the bans were asked for. No list is there before, and so no
	// process is ready: who asks for a site must not be handed what it bans. Where nobody
	// can tell the bans, the list is there all the same.
	after <-chan struct{}

	overlay *overlay
	mu      sync.Mutex // guards listing and stores to last
	listing fleet.Listing
}

// list is one state of the snapshot. It is never changed.
type list struct {
	at        time.Time // when it was asked for, so true then or later
	revision  int64     // of the fleet
	version   int64     // of the overlay
	failed    bool      // a refresh after it failed
	endpoints []v1.Endpoint
	standings func() map[phaseLabels]int // of every Proxy, for metrics
	proxies   func() []*v1.Proxy         // all of them, redacted, for pages
	// everything is what clients may use.
	everything func() []v1.Endpoint
	// usable is that in each format, made when somebody asks first.
	usable map[discovery.Format]func() (whole, error)
	// copies are the files that these are sent from.
	copies *copies
	// parts are what was asked for beyond that, of this list.
	parts *parts
	// instances are all of them, as reports name them, made when there is one.
	instances func() map[string]instance
}

func (s *snapshot) loaded() bool { return s.last.Load() != nil }

// run refreshes at once and then every period, one after the other, until ctx ends.
func (s *snapshot) run(ctx context.Context) {
	ticks, stop := s.clock.Ticker(waitedPeriod)
	defer stop()
	for began := (time.Time{}); ; {
		if now := s.clock.Now(); s.due(now, began) {
			began = now
			s.refresh(ctx)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		}
	}
}

// due reports whether a refresh is, at a tick. A tick may come a little early, and a
// clock may go back.
func (s *snapshot) due(now, began time.Time) bool {
	since := now.Sub(began)
	return s.news.awaited() || since < 0 || since >= refreshPeriod-waitedPeriod/2
}

func (s *snapshot) refresh(ctx context.Context) {
	bounded, cancel := context.WithTimeout(ctx, within(s.loaded(), time.Duration(max(s.took.Load(), s.most.Load()))))
	defer cancel()
	at := s.clock.Now()
	living, err := s.fleet.Follow(bounded)
	took := int64(s.clock.Now().Sub(at))
	s.took.Store(took)
	if err == nil {
		s.most.Store(max(took, s.most.Load()))
		if s.after != nil {
			<-s.after
		}
		s.overlay.recheck(ctx, living.Proxies)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.listing = living
		s.overlay.expire()
		s.publish(at, false)
		s.news.tell()
		return
	}
	s.log.LogAttrs(ctx, slog.LevelWarn, "discovery was not refreshed", slog.String("error", err.Error()))
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := s.last.Load(); last != nil {
		failed := *last
		failed.failed = true
		s.last.Store(&failed)
		s.news.tell()
	}
}

// publish rebuilds the list from the listing and the overlay. The caller holds mu.
func (s *snapshot) publish(at time.Time, failed bool) {
	merged, version := s.overlay.merge(s.listing)
	next := s.next(at, merged)
	next.version, next.failed = version, failed
	if last := s.last.Swap(next); last != nil {
		last.copies.release()
	}
}

// latest returns a list with every write acknowledged so far, or nil before the first refresh.
func (s *snapshot) latest() *list {
	version := s.overlay.version.Load()
	if last := s.last.Load(); last == nil || last.version >= version {
		return last
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := s.last.Load(); last.version < version {
		s.publish(last.at, last.failed)
	}
	return s.last.Load()
}

// within bounds a refresh.
func within(loaded bool, took time.Duration) time.Duration {
	if !loaded {
		return firstTimeout
	}
	return min(max(refreshTimeout, slower*took), firstTimeout)
}

// next is the list of what lives. Where that is what it was, only the time is another one,
// and what is written with it.
func (s *snapshot) next(at time.Time, living fleet.Listing) *list {
	last := s.last.Load()
	if last == nil || last.revision != living.Revision || living.Revision == 0 {
		last = newList(living)
	}
	next := *last
	next.at, next.parts, next.copies = at, newParts(), new(copies)
	next.usable = map[discovery.Format]func() (whole, error){}
	for _, format := range discovery.Formats() {
		next.usable[format] = sync.OnceValues(func() (whole, error) {
			document, err := discovery.Render(format, v1.Discovery{GeneratedAt: at, Proxies: next.everything()})
			return whole{document, next.copies.of(document.Body)}, err
		})
	}
	return &next
}

// newList lacks what depends on the time.
func newList(living fleet.Listing) *list {
	proxies, endpoints := living.Proxies, discovery.Endpoints(living.Proxies)
	return &list{
		revision: living.Revision, endpoints: endpoints,
		proxies:    sync.OnceValue(func() []*v1.Proxy { return shown(proxies) }),
		standings:  sync.OnceValue(func() map[phaseLabels]int { return countByPhase(proxies) }),
		everything: sync.OnceValue(func() []v1.Endpoint { return discovery.Part(endpoints, discovery.Filter{}.Keeps) }),
		instances:  sync.OnceValue(func() map[string]instance { return instances(proxies) }),
	}
}

// shown are Proxies as answers show them: mostly the same ones, since there are thousands.
func shown(proxies []*v1.Proxy) []*v1.Proxy {
	all := make([]*v1.Proxy, len(proxies))
	for i, p := range proxies {
		all[i] = p
		if r := redacted(*p); r.Spec != p.Spec {
			all[i] = &r
		}
	}
	return all
}

// current returns the list, its age, and whether that is too much; or the problem that
// none is known. An unknown list is never an empty one: a client would stop crawling.
func (s *snapshot) current() (now *list, age time.Duration, stale bool, err error) {
	last := s.latest()
	if last == nil {
		return nil, 0, false, &problem{kind: discoveryUnknown, detail: "no list has been loaded yet"}
	}
	age = max(0, s.clock.Now().Sub(last.at))
	if age > unknownAfter {
		return nil, age, false, &problem{
			kind:   discoveryUnknown,
			detail: "the last list is from " + last.at.UTC().Format(time.RFC3339) + ", too old to be true",
		}
	}
	return last, age, last.failed || overdue(age, time.Duration(s.took.Load())), nil
}

// overdue reports whether the list after one of this age should be there. A list is as old
// as its listing took when it comes, and the next one takes as long: a large fleet is not
// stale all the time. It is pure.
func overdue(age, took time.Duration) bool { return age > max(staleAfter, 2*took+refreshPeriod) }

// document returns what was asked for, and its age.
func (s *snapshot) document(q query) (whole, time.Duration, error) {
	last, age, stale, err := s.current()
	if err != nil {
		return whole{}, age, err
	}
	if q.everything && !stale {
		document, err := last.usable[q.format]()
		return document, age, err
	}
	if q.part != (part{}) && !stale {
		document, err := last.parts.document(q.part, func() (discovery.Document, error) {
			return q.render(v1.Discovery{GeneratedAt: last.at, Proxies: discovery.Part(last.endpoints, q.keeps)})
		})
		return whole{Document: document}, age, err
	}
	part := v1.Discovery{GeneratedAt: last.at, Stale: stale, Proxies: discovery.Part(last.endpoints, q.keeps)}
	if stale {
		part.AgeSeconds = int(age.Seconds())
	}
	document, err := q.render(part)
	return whole{Document: document}, age, err
}

// news wakes those who wait for another list.
type news struct {
	places
	mu        sync.Mutex
	next      chan struct{}
	scheduled atomic.Bool // wakeSoon has a timer running
}

func (n *news) awaited() bool { return n.taken() > 0 }

// wait returns what is closed when the next list is there.
func (n *news) wait() (next <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.next == nil {
		n.next = make(chan struct{})
	}
	return n.next
}

// wakeSoon wakes the waiters within wakeDelay.
func (n *news) wakeSoon() {
	if n.scheduled.CompareAndSwap(false, true) {
		time.AfterFunc(wakeDelay, func() {
			n.scheduled.Store(false)
			n.tell()
		})
	}
}

func (n *news) tell() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.next != nil {
		close(n.next)
		n.next = nil
	}
}
