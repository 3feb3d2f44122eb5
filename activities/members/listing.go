package members

import (
	"context"
	"fmt"
	"time"

	"go.temporal.io/sdk/activity"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	// listingOutage is how long listings must fail before Pools do without them. That costs a Describe
	// for every member and poll, which is too much for a throttled call or two.
	listingOutage = 10 * time.Second
	// A watch waits listingWait for a listing, which leaves its attempt time to do without. The listing
	// goes on for up to listingTimeout, so that the first scan of a large fleet can finish.
	listingWait    = 20 * time.Second
	listingTimeout = 2 * time.Minute
)

// list returns all proxies, or down if Visibility has an outage and the Pool can carry on without it.
func (a *Activities) list(ctx context.Context, in WatchInput, since time.Time) (_ []*v1.Proxy, down bool, _ error) {
	start := time.Now()
	listing, err := a.awaitListing(ctx, since)
	if err == nil {
		a.failingSince.Store(nil)
		return listing, false, nil
	}
	a.failingSince.CompareAndSwap(nil, &start)
	first := a.failingSince.Load()
	failedForLong := first != nil && time.Since(*first) >= listingOutage
	outage := in.ListingDown || failedForLong
	if !in.CheckListing || !outage {
		return nil, false, fmt.Errorf("listing the proxies: %w", err)
	}
	activity.GetLogger(ctx).Warn("failed to list the proxies; reading each member", "pool", in.Pool.Name, "error", err)
	return nil, true, nil
}

func (a *Activities) awaitListing(ctx context.Context, since time.Time) ([]*v1.Proxy, error) {
	type result struct {
		listing []*v1.Proxy
		err     error
	}
	done := make(chan result, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), listingTimeout)
		defer cancel()
		listing, err := a.Fleet.ProxiesSince(ctx, since)
		done <- result{listing, err}
	}()
	select {
	case r := <-done:
		return r.listing, r.err
	case <-time.After(listingWait):
		return nil, fmt.Errorf("no answer within %s", listingWait)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
