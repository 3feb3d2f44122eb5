package members

import (
	"cmp"
	"context"
	"maps"
	"time"

	"go.temporal.io/sdk/activity"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/planner"
)

const (
	// The interval between polls grows with the time since the last change, between these bounds.
	minPollInterval = time.Second
	maxPollInterval = 5 * time.Second
	// maxRetryInterval replaces maxPollInterval for a watch without a wait slot or a listing.
	maxRetryInterval = 30 * time.Second
	defaultWaitSlots = 4
)

// WatchInput is the input of WatchMembers.
type WatchInput struct {
	Pool Ref `json:"pool"`
	// Known holds the digest of each recorded member's observation, by name.
	Known map[string]string `json:"known,omitempty"`
	// New holds the Unix time until which a new member may be missing from listings without being
	// looked up.
	New     map[string]int64 `json:"new,omitempty"`
	Refs    SecretRefs       `json:"refs,omitzero"`
	Secrets Secrets          `json:"secrets,omitzero"` // as last read
	// FallbackRefs and FallbackSecrets are the same for the Pool's fallback, if it names other secrets.
	FallbackRefs    SecretRefs `json:"fallbackRefs,omitzero"`
	FallbackSecrets Secrets    `json:"fallbackSecrets,omitzero"`
	// Within is when to return even if nothing has changed; zero returns after one poll.
	Within time.Duration `json:"within,omitempty"`
	// Hold is how long one attempt may keep polling.
	Hold time.Duration `json:"hold,omitempty"`
	// CheckListing asks which ready members the listing lacks, and for a result even if there is no
	// listing. Pool version 1 does not set it.
	CheckListing bool `json:"checkListing,omitempty"`
	ListingDown  bool `json:"listingDown,omitempty"` // as last reported
	// WatchBans asks for the bans on the members' exits, and for a result when their digest is not
	// BanDigest. Pool version 1 does not set it.
	WatchBans bool   `json:"watchBans,omitempty"`
	BanDigest string `json:"banDigest,omitempty"`
}

// WatchResult is the result of WatchMembers.
type WatchResult struct {
	planner.Changes
	Secrets         Secrets `json:"secrets,omitzero"`
	FallbackSecrets Secrets `json:"fallbackSecrets,omitzero"`
	// Places is where the members with a running instance are. A change of it alone does not end the watch.
	Places []v1.Place `json:"places,omitempty"`
}

func (r WatchResult) differsFrom(in WatchInput) bool {
	bansChanged := r.Bans != nil && r.Bans.Digest() != in.BanDigest
	secretsChanged := r.Secrets != in.Secrets || r.FallbackSecrets != in.FallbackSecrets
	return len(r.Reports)+len(r.Gone) > 0 || secretsChanged || r.ListingDown != in.ListingDown || bansChanged
}

// WatchMembers returns when a Pool's members, bans or secrets differ from its records. It is a long
// poll of the cached fleet, continued by activity retry, which writes no history. It sends no
// heartbeats, because each would be a billable action.
func (a *Activities) WatchMembers(ctx context.Context, in WatchInput) (WatchResult, error) {
	const unchanged = "the Pool's members, bans and secrets are unchanged"
	start := time.Now()
	hasSlot := a.waiting.Add(1) <= int64(cmp.Or(a.WaitSlots, defaultWaitSlots))
	release := func() { a.waiting.Add(-1) }
	if hasSlot {
		defer release()
	} else {
		release()
	}

	// Bans from before this watch could be older than those of the last plan, and seem to be lifted.
	scheduled := start.Add(-invoke.Elapsed(ctx))
	// A listing from before this attempt could be older than the one that another worker reported.
	for since := start; ; {
		out, members, err := a.poll(ctx, in, since, scheduled)
		elapsed := invoke.Elapsed(ctx) + time.Since(start)
		switch {
		case err != nil:
			return WatchResult{}, err
		case out.differsFrom(in) || elapsed >= in.Within:
			out.Places = planner.PlacesOf(maps.Values(members))
			return out, nil
		case !hasSlot || out.ListingDown:
			return WatchResult{}, invoke.RetryAfter(in.delay(elapsed, maxRetryInterval), unchanged)
		}

		since = time.Now()
		delay := in.delay(elapsed, maxPollInterval)
		if time.Since(start)+delay > in.Hold {
			return WatchResult{}, invoke.RetryAfter(delay, unchanged)
		}
		if !waitForNextPoll(ctx, delay) {
			return WatchResult{}, invoke.RetryAfter(delay, unchanged)
		}
	}
}

func (in WatchInput) delay(elapsed, limit time.Duration) time.Duration {
	return min(max(elapsed/4, minPollInterval), limit, in.Within-elapsed)
}

// waitForNextPoll reports false if the attempt or the worker ended first.
func waitForNextPoll(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
	case <-activity.GetWorkerStopChannel(ctx):
	}
	return false
}
