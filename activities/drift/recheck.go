package drift

import (
	"context"
	"hash/fnv"
	"log/slog"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// A proxy may poll its instance rarely, because every sweep checks it. A sweep cannot do that for an
// instance in an omitted location, one that is listed without a state, or any instance at all if the
// listing fails. Such a proxy is asked to read its instance itself, once per Activities.Recheck.
//
// Each instance has a fixed turn within that interval, and a sweep serves the turns that have come
// since this worker's last one. The reads are thus spread out, as the proxies' own polls are, and a
// backend that fails listings because it is throttling gets no burst of requests.

// firstRecheckWindow is how far back a worker's first sweep looks, to cover a restart.
const firstRecheckWindow = 5 * time.Minute

// unverified returns the running proxies whose instance the listing does not show running, except
// those whose keys are in hinted.
func unverified(proxies []Expected, listing providers.Inventory, hinted map[string]bool) (out []Expected) {
	verified := make(map[string]bool, len(listing.Instances))
	for _, i := range listing.Instances {
		verified[i.ID] = i.State == providers.StateRunning
	}
	for _, e := range proxies {
		if !e.NotRunning && !verified[e.ID] && !hinted[e.key()] {
			out = append(out, e)
		}
	}
	return out
}

// recheck hints the proxies whose turn has come, and returns how many it reached. If ctx ends first,
// the next sweep serves the remaining turns.
func (a *Activities) recheck(ctx context.Context, in Input, proxies []Expected) (sent int) {
	if a.Recheck <= 0 || in.Plan {
		return 0
	}
	now := time.Now()
	since := now.Add(-firstRecheckWindow)
	if stored, ok := a.recheckedUntil.Load(in.Provider); ok {
		since, _ = stored.(time.Time)
	}
	for _, t := range turnsSince(proxies, a.Recheck, since, now) {
		err := a.Fleet.Hint(ctx, t.proxy, Hint{Proxy: t.proxy.key(), ID: t.proxy.ID, Reason: "no listing shows its state"})
		switch {
		case err == nil:
			sent++
		case ctx.Err() != nil:
			a.recheckedUntil.Store(in.Provider, t.at.Add(-1))
			return sent
		default:
			providers.Logger(ctx).Warn("failed to ask a proxy to check its instance",
				slog.String("proxy", t.proxy.key()), slog.String("error", err.Error()))
		}
	}
	a.recheckedUntil.Store(in.Provider, now)
	return sent
}

// turn is the time at which a proxy is due to check its instance.
type turn struct {
	proxy Expected
	at    time.Time
}

// turnsSince returns the latest turn of each proxy that has had one in (since, now], oldest first.
func turnsSince(proxies []Expected, interval time.Duration, since, now time.Time) (turns []turn) {
	for _, e := range proxies {
		h := fnv.New64a()
		_, _ = h.Write([]byte(e.UID))
		offset := time.Duration(h.Sum64()>>1) % interval // the shift clears the sign bit
		if at := now.Add(-offset).Truncate(interval).Add(offset); at.After(since) {
			turns = append(turns, turn{e, at})
		}
	}
	slices.SortFunc(turns, func(a, b turn) int { return a.at.Compare(b.at) })
	return turns
}
