package upstream

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/internal/base/lru"
)

const (
	// maxSpares bounds one token's spares at one address. They take places that a small proxy has few of.
	maxSpares = 32
	// maxRecentUses bounds the kinds of connection whose latest use is remembered.
	maxRecentUses = 4096
)

// InUseFunc reports whether a token may still send requests through a proxy.
type InUseFunc func(token string, u *Proxy) bool

// SpareMetrics describes the spare connections. Each field is required.
type SpareMetrics struct {
	Open               prometheus.Gauge
	Used, Dead, Unused prometheus.Counter
}

// spareScope says which kinds of proxy get spares.
type spareScope struct{ fleet, list bool }

func (s spareScope) includes(u *Proxy) bool {
	if u.Listed {
		return s.list
	}
	return s.fleet
}

// spares keeps connections ready, so that a request need not wait for the round trips that open one.
//
// Each request that needs a connection leaves one more spare than it found ready: it replaces the one that it takes,
// and adds one if it had to wait. So their number grows to what a burst needs, or to what a steady crawl takes while
// one is being opened. Nothing else opens a spare, and an unused one closes after idleTimeout. So there are never more
// than were needed in that time, and none once the traffic has ended.
//
// The first use within idleTimeout leaves no spare. A rotation over a long list would otherwise open two connections
// for each that it uses.
//
// The oldest spare is taken first. A proxy that is at its limit leaves new connections unanswered, and the newest
// spares would then wait for places that the oldest hold.
type spares struct {
	allowance func(token string) Allowance
	pooled    func() int // the idle connections of the pool, which share Allowance.Idle
	metrics   SpareMetrics

	mu      sync.Mutex
	scope   spareScope
	shares  map[shareKey][]*spare // oldest first, including those that are being opened
	total   int
	lastUse *lru.Cache[spareKey, time.Time]
	// crowdedAt is when the spares of a limitScope last gave way.
	crowdedAt *lru.Cache[string, time.Time]
}

// take returns a spare, which may still be opening, or nil. It starts the spares for later requests with open.
func (p *spares) take(key spareKey, u *Proxy, open openFunc) (taken *spare) {
	allowed := p.allowance(key.token)
	p.mu.Lock()
	if !p.scope.includes(u) {
		p.mu.Unlock()
		return nil
	}

	wanted := 1
	if i := slices.IndexFunc(p.shares[key.shareKey], func(s *spare) bool { return s.key == key }); i >= 0 {
		taken = p.shares[key.shareKey][i]
		p.remove(taken)
		if !taken.isReady() {
			wanted++
		}
	}

	now := time.Now()
	last, _ := p.lastUse.Get(key)
	p.lastUse.Add(key, now)
	isInDemand := key.token != "" && now.Sub(last) < idleTimeout // the gateway's own checks have no token
	isTroubled := u.preflightLogin.Load() || p.isCrowdedSince(u, now.Add(-crowdedTime))
	if isInDemand && !isTroubled {
		for range min(wanted, p.room(key.shareKey, allowed)) {
			p.start(key, u, open)
		}
	}

	surplus := p.removeSurplus(key.shareKey, allowed)
	p.mu.Unlock()
	p.discard(surplus)
	return taken
}

// trim closes the spares that must give way to another connection of a share.
func (p *spares) trim(key shareKey) {
	allowed := p.allowance(key.token)
	p.mu.Lock()
	surplus := p.removeSurplus(key, allowed)
	p.mu.Unlock()
	p.discard(surplus)
}

// drop closes the spares that unwanted selects. It calls that with the lock, and returns the shares that had any.
func (p *spares) drop(unwanted func(*spare) bool) (keys []shareKey) {
	var dropped []*spare
	p.mu.Lock()
	for key, share := range p.shares {
		keys = append(keys, key)
		for _, s := range share {
			if unwanted(s) {
				dropped = append(dropped, s)
			}
		}
	}
	for _, s := range dropped {
		p.remove(s)
	}
	p.mu.Unlock()
	p.discard(dropped)
	return keys
}

// sweep closes the spares that are old, beyond an allowance that has shrunk, or of a token or proxy that is gone.
func (p *spares) sweep(isInUse InUseFunc) {
	keys := p.drop(func(s *spare) bool {
		return !isInUse(s.key.token, s.via) || time.Since(s.started) >= idleTimeout
	})
	for _, key := range keys {
		p.trim(key)
	}
}

// reset closes every spare, and says where there may be new ones.
func (p *spares) reset(scope spareScope) {
	p.mu.Lock()
	p.scope = scope
	p.mu.Unlock()
	p.drop(func(*spare) bool { return true })
}

// lose handles a spare that has failed by itself. That counts against no proxy. If a request has taken the spare, it
// deals with the failure.
func (p *spares) lose(s *spare) {
	p.mu.Lock()
	wasWaiting := p.remove(s)
	isCrowded := wasWaiting && s.wasTurnedAway()
	if isCrowded {
		p.crowdedAt.Add(s.via.limitScope(), time.Now())
	}
	p.mu.Unlock()
	if wasWaiting {
		s.close()
		p.metrics.Dead.Inc()
	}
	if isCrowded {
		p.giveWay(s.via)
	}
}

// discard is called without the lock, because closing TLS writes to the connection.
func (p *spares) discard(unused []*spare) {
	for _, s := range unused {
		s.close()
		p.metrics.Unused.Inc()
	}
}

// room returns how many more spares a share may have, which is negative if it has too many. Like the methods below, it
// needs the lock.
func (p *spares) room(key shareKey, allowed Allowance) int {
	inShare := min(allowed.Spares, maxSpares) - len(p.shares[key])
	return min(inShare, p.roomInAll(allowed))
}

func (p *spares) roomInAll(allowed Allowance) int { return allowed.Idle - p.pooled() - p.total }

// removeSurplus takes from the given share first, and then from others while there are too many in all.
func (p *spares) removeSurplus(key shareKey, allowed Allowance) (surplus []*spare) {
	removeOldest := func(key shareKey) {
		oldest := p.shares[key][0]
		p.remove(oldest)
		surplus = append(surplus, oldest)
	}
	for len(p.shares[key]) > 0 && p.room(key, allowed) < 0 {
		removeOldest(key)
	}
	for other := range p.shares {
		if p.roomInAll(allowed) >= 0 {
			break
		}
		for len(p.shares[other]) > 0 && p.roomInAll(allowed) < 0 {
			removeOldest(other)
		}
	}
	return surplus
}

func (p *spares) start(key spareKey, u *Proxy, open openFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	s := &spare{
		key: key, via: u, started: time.Now(), cancel: cancel, opened: make(chan struct{}), watched: make(chan struct{}),
	}
	p.shares[key.shareKey] = append(p.shares[key.shareKey], s)
	p.total++
	p.metrics.Open.Inc()
	go s.run(ctx, open, func() { p.lose(s) })
}

// remove reports whether s had not been removed before.
func (p *spares) remove(s *spare) (removed bool) {
	share := p.shares[s.key.shareKey]
	i := slices.Index(share, s)
	if i < 0 {
		return false
	}
	p.total--
	p.metrics.Open.Dec()
	if len(share) == 1 {
		delete(p.shares, s.key.shareKey)
	} else {
		p.shares[s.key.shareKey] = slices.Delete(share, i, i+1)
	}
	return true
}
