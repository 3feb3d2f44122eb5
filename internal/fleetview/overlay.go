package fleetview

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/keysem"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

const (
	// overrideTTL is how long an override outlives its last read. An equal listing does not
	// end it: after a hold and a resume, the listing may not have reached the hold yet.
	overrideTTL = time.Minute
	// readTimeout bounds one read of primary storage.
	readTimeout = 2 * time.Second
	// recheckTimeout and recheckWorkers bound the reads that one refresh adds.
	recheckTimeout = time.Second
	recheckWorkers = 8
)

// overlay gives the view read-your-writes consistency. Visibility lags by seconds, so
// proxies that were written through this process are served as primary storage has them
// until the listing catches up.
type overlay struct {
	source  Source
	clock   Clock
	changed func()       // called when an endpoint may have changed; must not block
	version atomic.Int64 // grows when a proxy may have changed
	// locks serialises read-then-store per proxy, because reads carry no version to order them by.
	locks *keysem.Semaphore

	mu        sync.Mutex
	overrides map[proxyKey]override
}

type proxyKey struct{ namespace, name string }

func proxyKeyOf(p *v1.Proxy) proxyKey { return proxyKey{p.Metadata.Namespace, p.Metadata.Name} }

func (k proxyKey) String() string { return k.namespace + "/" + k.name }

// override is the last known state of one proxy.
type override struct {
	proxy      *v1.Proxy // nil if it is gone
	readAt     time.Time
	withdrawal *withdrawal
}

func newOverlay(source Source, clock Clock, changed func()) *overlay {
	return &overlay{
		source: source, clock: clock, changed: changed, locks: keysem.New(1), overrides: map[proxyKey]override{},
	}
}

// record stores and returns the state of a proxy after a write; w may be nil. The result
// is only a fallback, because a repeated idempotency key returns an old one.
func (o *overlay) record(ctx context.Context, updateResult v1.Proxy, w *withdrawal) v1.Proxy {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	key := proxyKeyOf(&updateResult)
	// The write must be recorded even if ctx ends. The wait is still bounded by readTimeout,
	// because every earlier caller started its timeout before queueing.
	unlock, _ := o.locks.Acquire(context.WithoutCancel(ctx), key.String())
	defer unlock()
	p, err := o.readLocked(ctx, key, w)
	if err == nil {
		return p
	}
	if !errors.Is(err, fleeterr.ErrNotFound) {
		o.store(key, &updateResult, w)
	}
	return updateResult
}

// reload reads a proxy from primary storage and stores the result.
func (o *overlay) reload(ctx context.Context, key proxyKey) (v1.Proxy, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	unlock, err := o.locks.Acquire(ctx, key.String())
	if err != nil {
		return v1.Proxy{}, err
	}
	defer unlock()
	return o.readLocked(ctx, key, nil)
}

func (o *overlay) readLocked(ctx context.Context, key proxyKey, w *withdrawal) (v1.Proxy, error) {
	p, err := o.source.Get(ctx, key.namespace, key.name)
	if err == nil {
		return *o.store(key, &p, w), nil
	}
	if errors.Is(err, fleeterr.ErrNotFound) {
		o.store(key, nil, nil)
	}
	return v1.Proxy{}, err
}

// store saves p, applying w or an earlier withdrawal that still covers it, and returns the result.
func (o *overlay) store(key proxyKey, p *v1.Proxy, w *withdrawal) *v1.Proxy {
	o.mu.Lock()
	defer o.mu.Unlock()
	last, known := o.overrides[key]
	next := override{proxy: p, readAt: o.clock.Now()}
	if !w.covers(p, next.readAt) {
		w = last.withdrawal
	}
	if w.covers(p, next.readAt) {
		next.proxy, next.withdrawal = new(withPhase(*p, w.phase)), w
	}
	o.overrides[key] = next
	if !known || !reflect.DeepEqual(last.proxy, next.proxy) {
		o.version.Add(1)
	}
	if !known || !reflect.DeepEqual(listedEndpoint(last.proxy), listedEndpoint(next.proxy)) {
		o.changed()
	}
	return next.proxy
}

// listedEndpoint returns the zero Endpoint for a proxy that discovery does not list.
func listedEndpoint(p *v1.Proxy) v1.Endpoint {
	if p != nil {
		if endpoint, reachable := v1.ReachableOf(*p); reachable {
			return endpoint
		}
	}
	return v1.Endpoint{}
}

// recheck reads the proxies on which a listing disagrees with the overlay. Only primary
// storage can tell a lagging listing from a later change.
func (o *overlay) recheck(ctx context.Context, listing []*v1.Proxy) {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	var reads errgroup.Group
	reads.SetLimit(recheckWorkers)
	for _, key := range o.conflicts(listing) {
		if ctx.Err() != nil {
			break
		}
		reads.Go(func() error {
			_, err := o.reload(ctx, key)
			return err
		})
	}
	_ = reads.Wait() // the next refresh starts with the reads that failed
}

// conflicts returns the proxies to recheck, least recently read first.
func (o *overlay) conflicts(listing []*v1.Proxy) (keys []proxyKey) {
	o.mu.Lock()
	defer o.mu.Unlock()
	listed := make(map[proxyKey]*v1.Proxy, len(o.overrides))
	for _, p := range listing {
		if _, known := o.overrides[proxyKeyOf(p)]; known {
			listed[proxyKeyOf(p)] = p
		}
	}
	for key, v := range o.overrides {
		if !v.supersededBy(listed[key]) && !reflect.DeepEqual(v.proxy, listed[key]) {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, func(a, b proxyKey) int { return o.overrides[a].readAt.Compare(o.overrides[b].readAt) })
	return keys
}

// supersededBy reports whether a listed proxy is certainly newer than the override.
func (v override) supersededBy(listed *v1.Proxy) bool {
	if listed == nil || v.proxy == nil || v.withdrawal != nil || listed.Metadata.UID != v.proxy.Metadata.UID {
		return false
	}
	return listed.Metadata.Generation > v.proxy.Metadata.Generation || listed.Status.Since.After(v.proxy.Status.Since)
}

// expire drops the overrides that have outlived overrideTTL.
func (o *overlay) expire() {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.clock.Now()
	maps.DeleteFunc(o.overrides, func(_ proxyKey, v override) bool { return now.Sub(v.readAt) > overrideTTL })
}

// merge applies the overrides to a listing, and drops those that it supersedes. A result
// with overrides has revision 0.
func (o *overlay) merge(listing Listing) (merged Listing, version int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.overrides) == 0 {
		return listing, o.version.Load()
	}
	merged.Proxies = make([]*v1.Proxy, 0, len(listing.Proxies)+len(o.overrides))
	for _, p := range listing.Proxies {
		if v, known := o.overrides[proxyKeyOf(p)]; !known || v.supersededBy(p) {
			delete(o.overrides, proxyKeyOf(p))
			merged.Proxies = append(merged.Proxies, p)
		}
	}
	for _, v := range o.overrides {
		if v.proxy != nil {
			merged.Proxies = append(merged.Proxies, v.proxy)
		}
	}
	// Sorting pointers here is cheaper than leaving it to discovery.Endpoints.
	slices.SortFunc(merged.Proxies, func(a, b *v1.Proxy) int {
		return cmp.Or(cmp.Compare(a.Metadata.Namespace, b.Metadata.Namespace), cmp.Compare(a.Metadata.Name, b.Metadata.Name))
	})
	return merged, o.version.Load()
}
