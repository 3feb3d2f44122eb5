package pacing

import (
	"maps"
	"time"
)

const (
	// MinRemembered is the least that Pacer.SetMaxSites allows each table.
	MinRemembered = 100_000
	minSweep      = 1024
	// fullSweepInterval is how often a full table looks for values that have expired.
	fullSweepInterval = time.Second
)

// table keeps each value until it expires. A cache would forget a slow or paused site in a crawl of many others, just
// because that site is rarely used. Nor does a full table forget: its user must then make new keys wait. The zero value
// is empty.
type table[K comparable, V interface{ expiresAt() time.Time }] struct {
	values  map[K]V
	sweepAt int // the size at which expired values are removed
	sweptAt time.Time
}

// get returns the zero value for a missing key. It may return a value that has expired.
func (t *table[K, V]) get(key K) V { return t.values[key] }

func (t *table[K, V]) set(key K, value V) {
	if len(t.values) >= t.sweepAt {
		t.sweep()
	}
	t.values[key] = value
}

// waitForRoom returns 0 if the table has a key, or fewer than limit. Otherwise it returns when to ask again.
func (t *table[K, V]) waitForRoom(key K, limit int, now time.Time) time.Duration {
	if len(t.values) < limit {
		return 0
	}
	if now.Sub(t.sweptAt) >= fullSweepInterval {
		t.sweep()
	}
	if _, found := t.values[key]; found || len(t.values) < limit {
		return 0
	}
	return t.sweptAt.Add(fullSweepInterval).Sub(now)
}

// sweep leaves room for enough new keys to pay for its cost.
func (t *table[K, V]) sweep() {
	now := time.Now()
	before := len(t.values)
	maps.DeleteFunc(t.values, func(_ K, value V) bool { return value.expiresAt().Before(now) })
	if len(t.values) <= before/2 { // a map never shrinks
		kept := make(map[K]V, len(t.values))
		maps.Copy(kept, t.values)
		t.values = kept
	}
	t.sweptAt = now
	t.sweepAt = max(len(t.values)+len(t.values)/4, minSweep)
}

// SetMaxSites sets how many rates, how many delays and how many pauses the Pacer remembers. While it has that many of
// one kind, a request that could add another waits.
func (p *Pacer) SetMaxSites(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.maxRemembered = max(n, MinRemembered)
}

// LastFull returns when a request last had to wait for room in a table, or the zero time.
func (p *Pacer) LastFull() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastFull
}

// waitForRoom returns how long t must wait before it looks for room in the tables again, or 0. It needs the lock.
//
// Any request may be answered with a pause, so each needs room for one.
func (p *Pacer) waitForRoom(t *Turn, now time.Time) time.Duration {
	wait := p.pauses.waitForRoom(pauseKey{site: t.site}, p.maxRemembered, now)
	for _, rate := range t.rates {
		wait = max(wait, p.rates.waitForRoom(rate.limitKey, p.maxRemembered, now))
	}
	if t.delay.spacing > 0 {
		wait = max(wait, p.delays.waitForRoom(t.delay.limitKey, p.maxRemembered, now))
	}
	if wait > 0 {
		p.lastFull = now
	}
	return wait
}
