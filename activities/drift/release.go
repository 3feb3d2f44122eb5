package drift

import (
	"context"
	"slices"
	"sync"

	"github.com/egressfleet/egressfleet/providers"
)

// A proxy that has met a permanent error waits for an hour. But a cloud may refuse valid credentials for a few seconds,
// and the instance may be lost meanwhile. A listing that succeeds after the error is evidence of the first, and shows
// the second. The sweep then releases the proxy, which tries again.
//
// The error may well last, as with a wrong machine type, or credentials that may list but not create. So a worker acts
// on the same evidence only once. It releases the proxy again only if the listing shows something else, the proxy has
// moved on, or the backend has refused a listing too and then recovered.

// evidence is a reason to release a proxy, with the situation in which it was found.
type evidence struct {
	reason     string
	generation int64
	id         string
	lastWorked int64
}

// releases remembers the evidence on which this worker has released proxies.
type releases struct {
	mu   sync.Mutex
	used map[string]map[string]evidence // by provider and UID; the inner maps never change
}

func (r *releases) get(provider string) map[string]evidence {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.used[provider]
}

func (r *releases) set(provider string, used map[string]evidence) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.used == nil {
		r.used = map[string]map[string]evidence{}
	}
	r.used[provider] = used
}

// listingFailed makes the next listing new evidence if this one was refused. A timeout says nothing about credentials.
func (r *releases) listingFailed(provider string, err error) {
	if providers.ClassOf(err) == providers.ErrPermanent {
		r.set(provider, nil)
	}
}

// release hints each proxy that awaits a configuration, if the listing is new evidence for it. The proxies must have
// been read before the listing.
func (a *Activities) release(ctx context.Context, in Input, proxies []Expected, listing providers.Inventory) []Hint {
	before := a.released.get(in.Provider)
	used := map[string]evidence{}
	omitted := omittedMatcher(proxies, listing)
	var hints []Hint
	for _, e := range proxies {
		// An attempt passes through other phases before it fails again, so only a running proxy is forgotten.
		if last, ok := before[e.UID]; ok && e.NotRunning {
			used[e.UID] = last
		}
		if !e.AwaitsConfig {
			continue
		}

		found := evidence{releaseReason(e, listing, omitted), e.Generation, e.ID, e.LastWorked.UnixMilli()}
		if found.reason == "" || found == before[e.UID] {
			continue
		}
		hint := a.sendHint(ctx, e, Hint{Proxy: e.key(), ID: e.ID, Reason: found.reason, Release: true}, in.Plan)
		hints = append(hints, hint)
		if hint.Error == "" {
			used[e.UID] = found
		}
	}

	if !in.Plan {
		a.released.set(in.Provider, used)
	}
	return hints
}

// releaseReason returns what the listing says about a proxy that awaits a configuration, or "" if it may have
// skipped the instance.
func releaseReason(e Expected, listing providers.Inventory, omitted func(id string) bool) string {
	if e.ID == "" {
		return "the provider has answered a listing since the error"
	}
	i := slices.IndexFunc(listing.Instances, func(inst providers.Instance) bool { return inst.ID == e.ID })
	if i < 0 && omitted(e.ID) {
		return ""
	}
	if i < 0 {
		return "is not listed"
	}

	inst := listing.Instances[i]
	if e.IP == "" { // a proxy that is out of service publishes no address to compare
		inst.IP = ""
	}
	if reason := driftReason(e, inst); reason != "" {
		return reason
	}
	return "the provider has listed the instance since the error"
}
