package fleetview

import (
	"cmp"
	"context"
	"fmt"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

// attempt is the outcome of a refresh.
type attempt struct {
	endedAt  time.Time
	duration time.Duration
	err      error
}

// ListProxies returns all proxies as of about a second ago, or five if Visibility is slow. It
// shares refreshes with all other callers, so any number of them add a bounded load to Visibility. It
// fails if refreshes have been failing for long enough to make the result stale. The result must not
// be modified.
func (v *View) ListProxies(ctx context.Context) ([]*v1.Proxy, error) {
	err := v.catchUp(ctx)
	state, loaded := v.Current()
	stale := err != nil && state.Age > staleAfter
	if !loaded || stale || state.Restored {
		return nil, err
	}
	return state.Proxies, nil
}

// ListPools is ListProxies for Pools, which may be poolInterval older.
func (v *View) ListPools(ctx context.Context) ([]v1.Pool, error) {
	err := v.catchUp(ctx)
	if err == nil && v.pools.want(v.clock.Now()) {
		err = v.awaitRefresh(ctx)
	}
	listedAt, listErr := v.pools.status()
	pools, loaded := v.Pools()
	err = cmp.Or(err, listErr)
	stale := err != nil && v.clock.Now().Sub(listedAt) > staleAfter
	if !loaded || stale {
		return nil, err
	}
	return pools, nil
}

// catchUp refreshes the view unless a refresh has just ended, and returns the last one's error.
func (v *View) catchUp(ctx context.Context) error {
	if last := v.lastAttempt.Load(); last != nil {
		if elapsed := v.clock.Now().Sub(last.endedAt); 0 <= elapsed && elapsed < v.pace() {
			return last.err
		}
	}
	return v.awaitRefresh(ctx)
}

func (v *View) awaitRefresh(ctx context.Context) error {
	select {
	case result := <-v.startRefresh(context.WithoutCancel(ctx)): // others wait for it too
		return result.Err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", fleeterr.ErrUnavailable, ctx.Err())
	}
}
