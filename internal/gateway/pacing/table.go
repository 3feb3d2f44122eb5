package pacing

import (
	"cmp"
	"slices"
	"time"
)

const (
	// maxRemembered bounds the sites whose rate is in force, and separately the pauses.
	maxRemembered = 100_000
	minSweep      = 1024
)

// table keeps each value until it expires. A cache would forget a slow or paused site in a crawl of many
// others, just because that site is rarely used. Only a full table forgets early, and then the values that
// would have expired first. The zero value is empty.
type table[K comparable, V interface{ expiresAt() time.Time }] struct {
	values  map[K]V
	sweepAt int // the size at which expired values are removed
}

// get returns the zero value for a missing key. It may return a value that has expired.
func (t *table[K, V]) get(key K) V { return t.values[key] }

func (t *table[K, V]) set(key K, value V) {
	if len(t.values) >= t.sweepAt {
		t.sweep()
	}
	t.values[key] = value
}

// sweep leaves room for enough new keys to pay for its cost.
func (t *table[K, V]) sweep() {
	type entry struct {
		key  K
		left time.Duration
	}
	var live []entry
	now := time.Now()
	for key, value := range t.values {
		if left := value.expiresAt().Sub(now); left >= 0 {
			live = append(live, entry{key, left})
		}
	}
	if len(live) > maxRemembered {
		slices.SortFunc(live, func(a, b entry) int { return cmp.Compare(b.left, a.left) })
		live = live[:maxRemembered]
	}
	kept := make(map[K]V, len(live)) // a map never shrinks
	for _, e := range live {
		kept[e.key] = t.values[e.key]
	}
	t.values = kept
	t.sweepAt = max(len(kept)+len(kept)/4, minSweep)
}
