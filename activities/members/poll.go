package members

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/activities/payload"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/planner"
)

// maxReports keeps a result below Temporal's payload warning.
const maxReports = 500

// poll compares the Pool's records with a listing from since or later, and bans from bansSince or later.
func (a *Activities) poll(
	ctx context.Context, in WatchInput, since, bansSince time.Time,
) (WatchResult, memberSet, error) {
	listing, down, err := a.list(ctx, in, since)
	if err != nil {
		return WatchResult{}, nil, err
	}
	members, unlisted, err := a.readMembers(ctx, in, listing)
	if err != nil {
		return WatchResult{}, nil, err
	}
	out := diff(in, members, unlisted, time.Now())
	if out.Secrets, err = a.readSecrets(in.Refs); err != nil {
		return WatchResult{}, nil, err
	}
	if out.FallbackSecrets, err = a.readSecrets(in.FallbackRefs); err != nil {
		return WatchResult{}, nil, err
	}
	out.ListingDown = down
	if in.WatchBans {
		out.Bans, out.Banned = a.readBans(ctx, members, bansSince)
	}
	return out, members, nil
}

// memberSet holds a Pool's members by name, with nil for those that are gone.
type memberSet map[string]*v1.Proxy

// readMembers returns a Pool's members, and which of its recorded ones the listing lacks. Listings
// lag, so a member that only the listing or only the Pool knows is read from primary storage.
func (a *Activities) readMembers(
	ctx context.Context, in WatchInput, listing []*v1.Proxy,
) (members memberSet, unlisted map[string]bool, err error) {
	members, unlisted = memberSet{}, map[string]bool{}
	var doubtful []string
	for _, p := range listing {
		switch _, known := in.Known[p.Metadata.Name]; {
		case !in.Pool.owns(p):
		case !known:
			doubtful = append(doubtful, p.Metadata.Name)
		case p.Status.Phase != v1.PhasePending || len(p.Status.Conditions) > 0: // otherwise its workflow has not run yet
			members[p.Metadata.Name] = p
		}
	}
	now := time.Now().Unix()
	for name := range in.Known {
		if members[name] == nil && now >= in.New[name] {
			doubtful, unlisted[name] = append(doubtful, name), in.CheckListing
		}
	}
	found, err := a.findAll(ctx, in.Pool, doubtful)
	for i, p := range found {
		members[doubtful[i]] = p
	}
	return members, unlisted, err
}

// findAll returns nil for each name that is not a member.
func (a *Activities) findAll(ctx context.Context, pool Ref, names []string) ([]*v1.Proxy, error) {
	found := make([]*v1.Proxy, len(names))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for i, name := range names {
		group.Go(func() error {
			p, err := a.Fleet.Find(ctx, pool.Namespace, name)
			if err != nil {
				return fmt.Errorf("reading member %s: %w", name, err)
			}
			if pool.owns(&p) {
				found[i] = &p
			}
			return nil
		})
	}
	return found, group.Wait()
}

// diff returns the members that differ from the Pool's records.
func diff(in WatchInput, members memberSet, unlisted map[string]bool, now time.Time) (out WatchResult) {
	explained := map[string]bool{} // one message per spread entry is enough
	for _, name := range slices.Sorted(maps.Keys(members)) {
		digest, known := in.Known[name]
		if members[name] == nil {
			if known {
				out.Gone = append(out.Gone, name)
			}
			continue
		}
		r := planner.ReportOf(*members[name], now)
		r.Unlisted = unlisted[name] && r.State == planner.Ready
		switch {
		case r.Digest() == digest:
		case len(out.Reports) == maxReports:
			out.Incomplete = true
		default:
			r.Message = plaintext.Truncate(r.Message, payload.MaxMessage)
			if r.State == planner.Failing && !explained[r.Entry] {
				explained[r.Entry] = true
			} else {
				r.Message = ""
			}
			out.Reports = append(out.Reports, r)
		}
	}
	return out
}
