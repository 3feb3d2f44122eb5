package robots

import (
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
	// idleAfter is how long an expired file still counts for its host after its last use. Without a limit, the delay
	// of an origin that gets no more requests would slow the host's other origins for ever.
	idleAfter = time.Hour
)

// entryBytes is the memory that an entry takes in the Cache's list and maps, apart from its texts and rules.
const entryBytes = 1024

// minCacheBytes has room for the largest File, which takes less than 2 MiB.
const minCacheBytes = 4 << 20

// Failure is why a site has not given its file. The gateway's own problems, such as a dead exit, are not Failures.
type Failure struct {
	Reason string // has no text that the site sent
	// Unanswered is set if the site did not respond. Other exits may reach it, so the Failure holds only for the
	// Requester that met it.
	Unanswered bool
	// Forbidden is set if the gateway's settings do not let it follow a redirect, which trying again will not change.
	Forbidden bool
}

func (f *Failure) Error() string { return f.Reason }

// Status is what is known of an origin's file.
type Status struct {
	File    *File    // nil if there is no copy
	Failure *Failure // of the latest fetch
	// NextFetch is when Due will be set.
	NextFetch time.Time
	// Due is set if the file must be fetched before the other fields are relied on. Otherwise File or Failure is set.
	Due bool
}

type entry struct {
	origin Origin
	domain string // registrable
	agent  string // for which file was parsed

	file      *File
	failure   *Failure
	failedFor Requester

	fetchedAt time.Time // of file, or else of failure
	nextFetch time.Time
	usedAt    time.Time
	position  *list.Element
}

func (e *entry) size() int {
	size := entryBytes + len(e.origin.Host) + len(e.failedFor)
	if e.file != nil {
		size += e.file.size()
	}
	if e.failure != nil {
		size += len(e.failure.Reason)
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
	if usesStaleCopy && c.loads[loadKey{origin, c.agent}] != nil {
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
	failedForAnother := e.file == nil && e.failure.Unanswered && e.failedFor != who
	if e.agent != c.agent || failedForAnother {
		return Status{Due: true}
	}
	return Status{File: e.file, Failure: e.failure, NextFetch: e.nextFetch, Due: !now.Before(e.nextFetch)}
}

// store enters the result of a fetch, which is a file or a failure.
func (c *Cache) store(key loadKey, who Requester, file *File, failure *Failure) Status {
	now := time.Now()
	e := &entry{origin: key.origin, agent: key.agent, file: file, fetchedAt: now, nextFetch: now.Add(maxAge), usedAt: now}
	e.origin.Host = strings.Clone(e.origin.Host) // or it would keep the head of a request in memory
	e.domain = e.origin.Site()
	old := c.find(key.origin)
	if failure != nil {
		e.failure = failure
		e.failedFor = who
		e.nextFetch = now.Add(RetryInterval)
		if old != nil && old.file != nil && old.agent == key.agent {
			e.file = old.file
			e.fetchedAt = old.fetchedAt
			e.nextFetch = now.Add(staleRetryInterval)
		}
	}
	if key.agent == c.agent { // otherwise it was edited during the fetch
		if old != nil {
			c.remove(old)
		}
		c.shrinkTo(c.maxBytes - e.size())
		c.add(e)
	}
	return Status{File: e.file, Failure: e.failure, NextFetch: e.nextFetch}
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
