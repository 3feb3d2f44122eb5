package balancer

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// proxyHealth is what the balancer has learned about an upstream. It survives changes of the table.
type proxyHealth struct {
	*upstream.Proxy

	ejection  atomic.Pointer[ejection] // nil while it is in rotation; written under mu
	checking  atomic.Bool              // a check is queued or running
	lastProbe timing.Stamp

	mu        sync.Mutex
	backoff   backoff
	ejections int    // since it was last stable
	lastSite  string // of the latest request that it served
	servedAt  time.Time
	unreached []string // sites that only other upstreams reached, since the last success
}

// IsEjected reports whether u is out of rotation for every site.
func (u *proxyHealth) IsEjected() bool { return u.ejection.Load() != nil }

// succeed records that u reached a site.
func (u *proxyHealth) succeed(site string) {
	u.RecordSuccess()
	u.mu.Lock()
	defer u.mu.Unlock()
	u.ejection.Store(nil)
	u.servedAt = time.Now()
	u.unreached = nil
	if u.lastSite != site {
		u.lastSite = strings.Clone(site)
	}
}

// lastServedOtherThan reports whether u's latest success was for another site.
func (u *proxyHealth) lastServedOtherThan(site string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.lastSite != "" && u.lastSite != site
}

// minUnserved keeps a busy upstream from being ejected when a few unreliable sites fail in a row by chance.
const minUnserved = 10 * time.Second

// recordUnreached records a site that only other upstreams reached. If u now seems to reach no site,
// it returns those that it has failed.
func (u *proxyHealth) recordUnreached(site string) (sites []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.unreached) < failureThreshold && !slices.Contains(u.unreached, site) {
		u.unreached = append(u.unreached, strings.Clone(site))
	}
	if len(u.unreached) < failureThreshold || time.Since(u.servedAt) < minUnserved {
		return nil
	}
	return u.unreached
}
