package robots

import (
	"cmp"
	"container/list"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// maxAge is how long a file is used before it is fetched again (RFC 9309, section 2.4).
	maxAge = 24 * time.Hour
	// RetryInterval is how long a failure disallows everything, before the file is tried again.
	RetryInterval = 10 * time.Second
	// staleRetryInterval replaces RetryInterval while an earlier copy is in use. Nothing is held up then, and each
	// try takes a turn from the crawl.
	staleRetryInterval = 5 * time.Minute
	// A file that the site has refused is tried again after firstRefusalInterval. Each further refusal doubles that, up
	// to maxRefusalInterval, because an object store refuses a missing file for ever.
	firstRefusalInterval = time.Minute
	maxRefusalInterval   = time.Hour
	// idleAfter is how long an expired file still counts for its host after its last use. Without a limit, the delay
	// of an origin that gets no more requests would slow the host's other origins for ever.
	idleAfter = time.Hour
)

// entryBytes is the memory that an entry takes in the Cache's list and maps, apart from its texts and rules.
const entryBytes = 1024

// failureBytes is the memory that a Failure takes, apart from its texts.
const failureBytes = 256

// maxHeldFailures bounds the Requesters whose failures an entry keeps. Clients choose their selectors.
const maxHeldFailures = 256

// minCacheBytes has room for the largest File, which takes less than 2 MiB.
const minCacheBytes = 4 << 20

// Failure is why a site has not given its file. The gateway's own problems, such as a dead exit, are not Failures.
type Failure struct {
	Reason string // has no text that the site sent
	// PerRequester is set if another token or other exits may get the file, as when the site did not respond. The
	// Failure then holds only for the Requester that met it.
	PerRequester bool
	// Forbidden is set if the gateway's settings do not let it follow a redirect, which trying again will not change.
	Forbidden bool
	// Cause, if set, is the gateway's own error for the request that followed a redirect. Clients get it as it is.
	Cause error

	// RefusedStatus is set if the site has refused the file, to the exits with the IDs in RefusedExits.
	RefusedStatus int
	RefusedExits  []string
}

func (f *Failure) isRefusal() bool { return f != nil && f.RefusedStatus != 0 }

func (f *Failure) size() int {
	if f.Cause != nil {
		return failureBytes + len(f.Reason) + len(f.Cause.Error())
	}
	return failureBytes + len(f.Reason)
}

func (f *Failure) Error() string { return f.Reason }

// Status is what is known of an origin's file.
type Status struct {
	File    *File    // nil if there is no copy
	Failure *Failure // of the latest fetch
	// Refused has the exits to which the site has refused the file. It is empty if there is a copy.
	Refused Exits
	// NextFetch is when Due will be set.
	NextFetch time.Time
	// Due is set if the file must be fetched before the other fields are relied on. Otherwise File or Failure is set.
	Due bool
}

// RulesUnknown reports whether the site has refused the file, and there is no copy. Any page may then be requested,
// but only through the exits in Refused.
func (s Status) RulesUnknown() bool { return s.File == nil && s.Failure.isRefusal() }

type entry struct {
	origin Origin
	domain string // registrable
	agent  string // for which file was parsed

	file    *File
	failure *Failure
	// failedFor has the recent failures that hold only for one Requester. With just the latest, two Requesters that
	// take turns would each cause a fetch for every request.
	failedFor map[Requester]heldFailure

	refused         Exits
	refusalInterval time.Duration // after the latest refusal; 0 if there has been none

	fetchedAt time.Time // of file, or else of failure
	nextFetch time.Time
	usedAt    time.Time
	position  *list.Element
}

type heldFailure struct {
	*Failure
	until time.Time
}

func (e *entry) size() int {
	size := entryBytes + len(e.origin.Host) + e.refused.size()
	for who, failure := range e.failedFor {
		size += len(who) + failure.size()
	}
	if e.file != nil {
		size += e.file.size()
	}
	if e.failure != nil {
		size += e.failure.size()
	}
	return size
}

func (e *entry) isInUse(now time.Time) bool {
	return now.Before(e.nextFetch) || now.Sub(e.usedAt) < idleAfter
}

// Cache keeps the rules of each origin, and evicts those that were used longest ago. It is safe for concurrent use.
type Cache struct {
	mu       sync.Mutex
	agent    string
	maxBytes int
	bytes    int
	byUse    list.List // of *entry; the latest first
	byHost   map[string][]*entry
	byDomain map[string]map[*entry]struct{}
	loads    map[loadKey]*load
}

// NewCache returns an empty Cache.
func NewCache() *Cache {
	return &Cache{
		maxBytes: minCacheBytes,
		byHost:   map[string][]*entry{},
		byDomain: map[string]map[*entry]struct{}{},
		loads:    map[loadKey]*load{},
	}
}

// Configure sets the agent and the size, which is at least 4 MiB. Another agent makes every file due, because only one
// group of each is kept. Their delays apply until they have been fetched again.
func (c *Cache) Configure(agent string, maxBytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.agent = agent
	c.maxBytes = max(maxBytes, minCacheBytes)
	c.shrinkTo(c.maxBytes)
}

// RetryRefused makes each file due that its site has refused.
func (c *Cache) RetryRefused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, entries := range c.byHost {
		for _, e := range entries {
			if e.failure.isRefusal() {
				e.nextFetch = now
				e.refusalInterval = 0
			}
		}
	}
}

// Clear forgets all files.
func (c *Cache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shrinkTo(0)
}

// Lookup returns what is known of an origin, and counts as a use of its file.
func (c *Cache) Lookup(origin Origin, who Requester) Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	status := c.status(origin, who)
	// A file that keeps timing out would otherwise stop the whole crawl at each try.
	usesStaleCopy := status.File != nil && status.Failure != nil
	goesOnMeanwhile := usesStaleCopy || status.RulesUnknown()
	if goesOnMeanwhile && c.loads[loadKey{origin, c.agent}] != nil {
		status.Due = false
	}
	return status
}

// Delay returns the longest Crawl-delay among the origins of a host, or 0.
func (c *Cache) Delay(host string) (longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, e := range c.byHost[host] {
		if e.file != nil && e.isInUse(now) {
			longest = max(longest, e.file.Delay())
		}
	}
	return longest
}

// find returns nil if there is no entry. Like the methods below, it needs the lock.
func (c *Cache) find(origin Origin) *entry {
	for _, e := range c.byHost[origin.Host] {
		if e.origin == origin {
			return e
		}
	}
	return nil
}

func (c *Cache) status(origin Origin, who Requester) Status {
	e := c.find(origin)
	if e == nil {
		return Status{Due: true}
	}
	now := time.Now()
	e.usedAt = now
	c.byUse.MoveToFront(e.position)
	if e.agent != c.agent {
		return Status{Due: true}
	}
	status := e.status()
	if e.file == nil && e.failure.PerRequester {
		held := e.failedFor[who]
		status.Failure = held.Failure
		status.NextFetch = held.until
	}
	status.Due = !now.Before(status.NextFetch)
	return status
}

func (e *entry) status() Status {
	return Status{File: e.file, Failure: e.failure, Refused: e.refused, NextFetch: e.nextFetch}
}

// store enters the result of a fetch, which is a file or a failure.
func (c *Cache) store(key loadKey, who Requester, file *File, failure *Failure) Status {
	now := time.Now()
	e := &entry{origin: key.origin, agent: key.agent, file: file, fetchedAt: now, nextFetch: now.Add(maxAge), usedAt: now}
	e.origin.Host = strings.Clone(e.origin.Host) // or it would keep the head of a request in memory
	e.domain = e.origin.Site()
	old := c.find(key.origin)
	if failure != nil {
		e.fail(cmp.Or(old, new(entry)), who, failure, now)
	}
	if key.agent == c.agent { // otherwise it was edited during the fetch
		if old != nil {
			c.remove(old)
		}
		c.shrinkTo(c.maxBytes - e.size())
		c.add(e)
	}
	return e.status()
}

// fail makes e the successor of old after a failed fetch.
func (e *entry) fail(old *entry, who Requester, failure *Failure, now time.Time) {
	e.failure = failure
	e.refusalInterval = old.refusalInterval
	// After an edit of the agent, the copy has another agent's rules. They still say more than a refusal does.
	keepsCopy := old.file != nil && (old.agent == e.agent || failure.isRefusal())
	if keepsCopy {
		e.file = old.file
		e.fetchedAt = old.fetchedAt
	} else {
		e.refused = old.refused.With(failure.RefusedExits...)
	}

	wasDue := !now.Before(old.nextFetch) || old.agent != e.agent
	switch {
	case failure.isRefusal() && old.failure.isRefusal() && !wasDue: // Cache.Ask has added an exit
		e.nextFetch = old.nextFetch
	case failure.isRefusal():
		e.refusalInterval = min(max(2*old.refusalInterval, firstRefusalInterval), maxRefusalInterval)
		e.nextFetch = now.Add(e.refusalInterval)
	case keepsCopy:
		e.nextFetch = now.Add(staleRetryInterval)
	default:
		e.nextFetch = now.Add(RetryInterval)
	}

	if failure.PerRequester && !keepsCopy {
		e.failedFor = map[Requester]heldFailure{}
		for other, held := range old.failedFor {
			if now.Before(held.until) && len(e.failedFor) < maxHeldFailures {
				e.failedFor[other] = held
			}
		}
		e.failedFor[who] = heldFailure{Failure: failure, until: e.nextFetch}
	}
}

func (c *Cache) add(e *entry) {
	c.bytes += e.size()
	e.position = c.byUse.PushFront(e)
	c.byHost[e.origin.Host] = append(c.byHost[e.origin.Host], e)
	if c.byDomain[e.domain] == nil {
		c.byDomain[e.domain] = map[*entry]struct{}{}
	}
	c.byDomain[e.domain][e] = struct{}{}
}

func (c *Cache) remove(e *entry) {
	c.bytes -= e.size()
	c.byUse.Remove(e.position)
	host := e.origin.Host
	c.byHost[host] = slices.DeleteFunc(c.byHost[host], func(other *entry) bool { return other == e })
	if len(c.byHost[host]) == 0 {
		delete(c.byHost, host)
	}
	delete(c.byDomain[e.domain], e)
	if len(c.byDomain[e.domain]) == 0 {
		delete(c.byDomain, e.domain)
	}
}

func (c *Cache) shrinkTo(bytes int) {
	for c.bytes > max(bytes, 0) {
		oldest, _ := c.byUse.Back().Value.(*entry)
		c.remove(oldest)
	}
}
