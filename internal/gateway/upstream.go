package gateway

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	minBackoff = 2 * time.Second
	maxBackoff = 2 * time.Minute
)

// upstreamKey identifies one instance of a fleet proxy, or one list entry.
type upstreamKey struct {
	name         string // namespace/name, or the entry's ID
	scheme, addr string
	createdAt    int64
	loginRef     v1.SecretRef
}

// upstream is what the gateway has learned about a proxy. It survives changes of the table.
type upstream struct {
	upstreamKey
	login atomic.Pointer[login] // nil while its secret is unreadable

	served       atomic.Bool  // it has served a request
	failures     atomic.Int32 // failures since the last success, except the target's
	lastResponse timestamp
	lastProbe    timestamp
	pings        singleflight.Group
	rechecking   atomic.Bool

	mu        sync.Mutex // guards the following, except for reads of ejected
	ejected   atomic.Bool
	backoff   time.Duration
	recheckAt time.Time
	unreached []string // sites that only other upstreams reached, since the last success
}

// succeed records a served request.
func (u *upstream) succeed() {
	u.lastResponse.touch()
	u.served.Store(true)
	u.failures.Store(0)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.ejected.Store(false)
	u.unreached = nil
	if time.Since(u.recheckAt) > maxBackoff { // a flapping upstream keeps its backoff
		u.backoff = 0
	}
}

// recordUnreached records a site that u did not reach, and returns the number of distinct ones.
func (u *upstream) recordUnreached(site string) int {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.unreached) < ejectionThreshold && !slices.Contains(u.unreached, site) {
		u.unreached = append(u.unreached, site)
	}
	return len(u.unreached)
}

// eject reports false if u is already ejected, so that concurrent failures count once.
func (u *upstream) eject() (backoff time.Duration, ok bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.ejected.Swap(true) {
		return 0, false
	}
	u.extendBackoff()
	return u.backoff, true
}

func (u *upstream) extendBackoff() {
	u.backoff = min(max(2*u.backoff, minBackoff), maxBackoff)
	u.recheckAt = time.Now().Add(u.backoff)
}

func (u *upstream) recheckDue() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.ejected.Load() && !time.Now().Before(u.recheckAt)
}

func (u *upstream) endRecheck(alive bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if alive {
		u.ejected.Store(false)
	} else {
		u.extendBackoff()
	}
}
