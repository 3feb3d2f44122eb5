package robots

import (
	"time"

	"github.com/cespare/xxhash/v2"
)

// This file makes room in a full Cache.
//
// A broad crawl often visits its hosts in turn. The entry that was used longest ago is then the one that is needed
// next, so a cache that evicted that one would go from no misses to nothing but misses at its limit. This one evicts at
// random, and so misses more and more often as the crawl outgrows it. It spares the entries that have just been used.

const (
	// evictionTries is how many entries are drawn in search of one that has not just been used.
	evictionTries = 8
	// An entry has just been used if it is among the latest quarter of as many uses as there are entries.
	recentShare = 4

	// traceBytes is the memory that a trace takes in its map. Traces may take an eighth of the Cache.
	traceBytes = 40
	traceShare = 8
)

// trace is what is left of the evicted files of a host. It keeps the crawl as polite as if they had stayed.
type trace struct {
	delay    time.Duration
	expires  uint32 // in Unix seconds
	hadRules bool
}

func (t trace) restricts() bool { return t.delay > 0 || t.hadRules }

// traceOf returns false if no file of a host that is still valid has been evicted. It needs the lock, like all below.
func (c *Cache) traceOf(host string) (_ trace, found bool) {
	if len(c.traces) == 0 {
		return trace{}, false
	}
	t := c.traces[xxhash.Sum64String(host)]
	if time.Now().Unix() >= int64(t.expires) {
		return trace{}, false
	}
	return t, true
}

// shrinkTo evicts entries until they and the traces fit a number of bytes, or none is left.
func (c *Cache) shrinkTo(bytes int) {
	for len(c.all) > 0 && c.bytes+len(c.traces)*traceBytes > bytes {
		e := c.victim()
		c.remove(e)
		c.leaveTrace(e)
	}
}

func (c *Cache) victim() (oldest *entry) {
	for range evictionTries {
		e := c.all[c.random.IntN(len(c.all))]
		if oldest == nil || e.lastUse < oldest.lastUse {
			oldest = e
		}
		if c.uses-oldest.lastUse > max(len(c.all)/recentShare, 1) {
			break
		}
	}
	return oldest
}

func (c *Cache) leaveTrace(e *entry) {
	if e.file == nil || !e.isInUse(time.Now()) {
		return
	}
	t, found := c.traceOf(e.origin.Host)
	t.delay = max(t.delay, e.file.Delay())
	t.hadRules = t.hadRules || e.file.HasDisallow()
	t.expires = uint32(time.Now().Add(maxAge).Unix()) //nolint:gosec // it fits until 2106
	if !found && len(c.traces)*traceBytes >= c.maxBytes/traceShare {
		c.dropTrace()
	}
	c.traces[xxhash.Sum64String(e.origin.Host)] = t
}

// dropTrace drops the least important of a few traces.
func (c *Cache) dropTrace() {
	var least uint64
	tries := 0
	for key, t := range c.traces { // from a random place
		if tries == 0 || t.importance() < c.traces[least].importance() {
			least = key
		}
		tries++
		if tries == evictionTries {
			break
		}
	}
	delete(c.traces, least)
}

func (t trace) importance() int {
	switch {
	case time.Now().Unix() >= int64(t.expires):
		return 0
	case t.delay > 0:
		return 3
	case t.hadRules:
		return 2
	default:
		return 1
	}
}

// LastRefetch returns when a file last had to be fetched again because it had been evicted, or the zero time.
func (c *Cache) LastRefetch() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastRefetch
}
