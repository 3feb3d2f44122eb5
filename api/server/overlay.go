package server

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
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

// overlay gives discovery read-your-writes consistency. Visibility lags by seconds, so
// proxies that were written through this server are served as primary storage has them
// until the listing catches up.
type overlay struct {
	fleet   Fleet
	clock   Clock
	changed func()       // called when version grows; must not block
	version atomic.Int64 // grows when an endpoint may have changed
	seq     atomic.Int64 // orders reads

	mu        sync.Mutex
	overrides map[proxyKey]override
	reading   map[proxyKey]chan struct{} // closed when the read in flight ends
}

type proxyKey struct{ namespace, name string }

func proxyKeyOf(p *v1.Proxy) proxyKey { return proxyKey{p.Metadata.Namespace, p.Metadata.Name} }

// override is the last known state of one proxy.
type override struct {
	proxy      *v1.Proxy // nil if it is gone
	seq        int64
	readAt     time.Time
	withdrawal *withdrawal
}

func newOverlay(f Fleet, clock Clock, changed func()) *overlay {
	return &overlay{
		fleet: f, clock: clock, changed: changed,
		overrides: map[proxyKey]override{}, reading: map[proxyKey]chan struct{}{},
	}
}

// record stores and returns the state of a proxy after a write; w may be nil. The receipt
// is only a fallback, because a repeated idempotency key returns an old one.
func (o *overlay) record(ctx context.Context, receipt v1.Proxy, w *withdrawal) v1.Proxy {
	key := proxyKeyOf(&receipt)
	switch p, err := o.read(ctx, key, w); {
	case err == nil:
		return p
	case !errors.Is(err, fleet.ErrNotFound):
		o.store(key, override{proxy: &receipt, seq: o.seq.Add(1), withdrawal: w})
	}
	return receipt
}

// read gets a proxy from primary storage and stores the result; w may be nil.
func (o *overlay) read(ctx context.Context, key proxyKey, w *withdrawal) (v1.Proxy, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	unlock, err := o.lock(ctx, key)
	if err != nil {
		return v1.Proxy{}, err
	}
	defer unlock()
	next := override{seq: o.seq.Add(1), withdrawal: w}
	switch p, err := o.fleet.Get(ctx, key.namespace, key.name); {
	case err == nil:
		next.proxy = &p
	case !errors.Is(err, fleet.ErrNotFound):
		return v1.Proxy{}, err
	}
	if stored := o.store(key, next); stored != nil {
		return *stored, nil
	}
	return v1.Proxy{}, fleet.ErrNotFound
}

// lock serialises the reads of one proxy, whose results carry no version to order them by.
func (o *overlay) lock(ctx context.Context, key proxyKey) (unlock func(), err error) {
	o.mu.Lock()
	for busy := o.reading[key]; busy != nil; busy = o.reading[key] {
		o.mu.Unlock()
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		o.mu.Lock()
	}
	defer o.mu.Unlock()
	done := make(chan struct{})
	o.reading[key] = done
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.reading, key)
		close(done)
	}, nil
}

// store saves an override and returns the state that discovery now serves.
func (o *overlay) store(key proxyKey, next override) *v1.Proxy {
	o.mu.Lock()
	defer o.mu.Unlock()
	last, known := o.overrides[key]
	next.readAt = o.clock.Now()
	if next.seq < last.seq { // a receipt overtook this read
		if !next.withdrawal.covers(last.proxy, next.readAt) {
			return last.proxy
		}
		next.proxy, next.seq = last.proxy, last.seq
	}
	switch {
	case next.withdrawal.covers(next.proxy, next.readAt):
	case last.withdrawal.covers(next.proxy, next.readAt):
		next.withdrawal = last.withdrawal
	default:
		next.withdrawal = nil
	}
	if next.withdrawal != nil {
		next.proxy = new(withPhase(*next.proxy, next.withdrawal.phase))
	}
	o.overrides[key] = next
	if !known || !reflect.DeepEqual(listedEndpoint(last.proxy), listedEndpoint(next.proxy)) {
		o.version.Add(1)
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
			_, err := o.read(ctx, key, nil)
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
	for key, v := range o.overrides {
		if now.Sub(v.readAt) > overrideTTL {
			delete(o.overrides, key)
		}
	}
}

// merge applies the overrides to a listing, and drops those that it supersedes. A result
// with overrides has revision 0.
func (o *overlay) merge(listing fleet.Listing) (merged fleet.Listing, version int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.overrides) == 0 {
		return listing, o.version.Load()
	}
	listed := make([]*v1.Proxy, 0, len(listing.Proxies))
	for _, p := range listing.Proxies {
		if v, known := o.overrides[proxyKeyOf(p)]; known {
			if !v.supersededBy(p) {
				continue
			}
			delete(o.overrides, proxyKeyOf(p))
		}
		listed = append(listed, p)
	}
	written := make([]*v1.Proxy, 0, len(o.overrides))
	for _, v := range o.overrides {
		if v.proxy != nil {
			written = append(written, v.proxy)
		}
	}
	// Keep the listing's order, so that the endpoints need no full sort.
	slices.SortFunc(written, byName)
	merged.Proxies = make([]*v1.Proxy, 0, len(listed)+len(written))
	for _, p := range written {
		i, _ := slices.BinarySearchFunc(listed, p, byName)
		merged.Proxies, listed = append(append(merged.Proxies, listed[:i]...), p), listed[i:]
	}
	merged.Proxies = append(merged.Proxies, listed...)
	return merged, o.version.Load()
}

func byName(a, b *v1.Proxy) int {
	return cmp.Or(cmp.Compare(a.Metadata.Namespace, b.Metadata.Namespace), cmp.Compare(a.Metadata.Name, b.Metadata.Name))
}
