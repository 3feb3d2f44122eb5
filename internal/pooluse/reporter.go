// Package pooluse tells Pools with spec.idle that clients use them, which wakes them and keeps
// them awake. Requests only touch memory; Temporal is called in the background.
package pooluse

import (
	"cmp"
	"context"
	"log/slog"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	// reportInterval is the shortest time between reports for one Pool. The Pool's workflow adds
	// as much to spec.idle.after, so a report that is pending at shutdown need not be sent.
	reportInterval = time.Minute
	retryInterval  = 3 * time.Second
)

// View is the part of *fleetview.View that a Reporter uses.
type View interface {
	Pools() ([]v1.Pool, bool)
	Changed() <-chan struct{}
}

// SendFunc reports the use of one Pool, as fleet.Client.UsePool does.
type SendFunc func(ctx context.Context, namespace, name string) error

// Reporter records and reports the use of Pools. It is safe for concurrent use.
type Reporter struct {
	view      View
	send      SendFunc
	log       *slog.Logger
	sendError rate.Sometimes
	waiters   atomic.Int64
	kick      chan struct{} // queued is not empty

	mu     sync.Mutex
	used   map[poolKey]bool // Pools being reported; true if used since the last attempt
	queued []poolKey        // keys of used that have no goroutine yet
}

type poolKey struct{ namespace, name string }

// New returns a Reporter. Call Run to send its reports.
func New(view View, send SendFunc, log *slog.Logger) *Reporter {
	return &Reporter{
		view: view, send: send, log: log, sendError: rate.Sometimes{Interval: time.Minute},
		kick: make(chan struct{}, 1), used: map[poolKey]bool{},
	}
}

// Use records that a client has used a Pool, and never blocks. It ignores an empty name and
// Pools without spec.idle, so callers can pass the owner of any proxy.
func (r *Reporter) Use(namespace, name string) {
	key := poolKey{namespace, name}
	if name == "" || !r.canSleep(key) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, reporting := r.used[key]; !reporting {
		r.queued = append(r.queued, key)
		select {
		case r.kick <- struct{}{}:
		default:
		}
	}
	r.used[key] = true
}

// canSleep assumes so until the Pools have loaded, because a needless report is harmless.
func (r *Reporter) canSleep(key poolKey) bool {
	pools, loaded := r.view.Pools()
	i, found := sort.Find(len(pools), func(i int) int {
		m := &pools[i].Metadata
		return cmp.Or(strings.Compare(key.namespace, m.Namespace), strings.Compare(key.name, m.Name))
	})
	sleepsWhenIdle := found && pools[i].Spec.Idle.After != ""
	return !loaded || sleepsWhenIdle
}

// Run sends reports until ctx is done.
func (r *Reporter) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.kick:
		}
		r.mu.Lock()
		queued := r.queued
		r.queued = nil
		r.mu.Unlock()
		for _, key := range queued {
			wg.Go(func() { r.report(ctx, key) })
		}
	}
}

// report sends a report at once, and another after each interval in which the Pool was used.
// A failed report is retried until it succeeds, so that an outage does not look like idleness.
func (r *Reporter) report(ctx context.Context, key poolKey) {
	for failed := false; r.takeUse(key, failed); {
		wait := reportInterval
		err := r.send(ctx, key.namespace, key.name)
		if failed = err != nil; failed && ctx.Err() == nil {
			wait = retryInterval
			r.sendError.Do(func() {
				r.log.LogAttrs(ctx, slog.LevelWarn, "cannot report the use of a pool; retrying",
					slog.String("pool", key.namespace+"/"+key.name), slog.String("error", err.Error()))
			})
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// takeUse reports whether a report is due. If not, the next Use starts a new goroutine.
func (r *Reporter) takeUse(key poolKey, retry bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.used[key] && !retry {
		delete(r.used, key)
		return false
	}
	r.used[key] = false
	return true
}
