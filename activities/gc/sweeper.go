package gc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/activities/payload"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

const (
	maxConcurrentDeletes = 4
	// deleteTimeout is generous because some backends delete synchronously.
	deleteTimeout = time.Minute
)

// sweeper holds the state of one SweepOrphans call.
type sweeper struct {
	*Activities
	in        Input
	policy    policy
	provider  providers.Provider
	resources []ownership.Resource
	decisions []ownership.Decision // parallel to resources
}

// spareSecondCopy keeps every orphan while it may be another copy's instance, which that copy would only create again.
func (s *sweeper) spareSecondCopy(ctx context.Context) {
	hasOrphans := slices.ContainsFunc(s.decisions, func(d ownership.Decision) bool { return d.Orphan })
	if !hasOrphans || s.in.Force || !s.suspectsSecondCopy(ctx) {
		return
	}
	for i, d := range s.decisions {
		if d.Orphan {
			s.decisions[i] = ownership.Decision{
				Reason: d.Reason, Uncertain: true, Detail: d.Detail + ", but another copy of the fleet may be using it",
			}
		}
	}
}

func (s *sweeper) suspectsSecondCopy(ctx context.Context) bool {
	if s.HasSecondCopy != nil && s.HasSecondCopy(ctx) {
		return true
	}
	return s.MayHaveSecondCopy != nil && s.MayHaveSecondCopy(ctx, s.in.Provider)
}

// collect deletes the orphans, unless this is a dry run. If there are too many, it deletes only some.
func (s *sweeper) collect(ctx context.Context, instances []providers.Instance) SweepReport {
	r := SweepReport{Provider: s.in.Provider}
	r.count(s.decisions)
	listed, orphaned := tallyOf(s.resources, s.decisions)
	if !s.in.Force {
		r.Refused = checkDeleteLimit(listed, orphaned)
	}

	findings := s.findings()
	orphans := orphansIn(findings)
	if r.Refused != "" {
		// In a fixed order, a few orphans that cannot be deleted would use up the limit of every sweep.
		rand.Shuffle(len(orphans), func(i, j int) {
			orphans[i], orphans[j] = orphans[j], orphans[i]
		})
		orphans = endedWithinLimit(listed, orphans)
		if len(orphans) > 0 {
			r.Refused += "; meanwhile, each sweep deletes up to the limit of those whose own workflow has closed"
		}
	}
	if !s.in.Plan {
		r.Deleted = s.deleteAll(ctx, orphans)
	}

	r.Unowned = countUnowned(findings, instances)
	budget, items := payload.NewBudget(), make([]Finding, len(findings))
	for i, f := range findings {
		items[i] = f.Finding
	}
	r.Findings = payload.Take(&budget, items)
	r.Unlisted = len(findings) - len(r.Findings)
	return r
}

// countUnowned counts the instances that the sweep has found without a proxy, and has not deleted.
func countUnowned(findings []entry, instances []providers.Instance) map[string]int {
	unowned := map[string]bool{}
	for _, f := range findings {
		switch f.Reason {
		case ownership.ReasonListed, ownership.ReasonRunning, ownership.ReasonTooNew,
			ownership.ReasonNotPublished, ownership.ReasonLookupFailed: // a proxy has it, or may have
		default:
			unowned[f.ID] = !f.Deleted
		}
	}
	var counts map[string]int
	for _, i := range instances {
		if !unowned[i.ID] || i.Deleting {
			continue
		}
		if counts == nil {
			counts = map[string]int{}
		}
		counts[price.MachineTypeOf(i)]++
	}
	return counts
}

func (r *SweepReport) count(decisions []ownership.Decision) {
	for _, d := range decisions {
		if d.Reason == ownership.ReasonForeign {
			continue
		}
		r.Listed++
		switch {
		case d.Orphan:
			r.Orphans++
		case d.Uncertain:
			r.Uncertain++
		case d.Reason == ownership.ReasonTooNew:
			r.TooNew++
		case d.Reason == ownership.ReasonListed, d.Reason == ownership.ReasonRunning:
			r.Owned++
		}
	}
}

// entry pairs a finding with its resource.
type entry struct {
	Finding
	resource ownership.Resource
	ended    bool // see ownership.Decision
}

func orphansIn(findings []entry) (orphans []*entry) {
	for i, f := range findings {
		if f.IsOrphan {
			orphans = append(orphans, &findings[i])
		}
	}
	return orphans
}

// findings returns the orphans, then the uncertain resources and, if Everything is set, the
// rest.
func (s *sweeper) findings() (all []entry) {
	var uncertain, others []entry
	for i, d := range s.decisions {
		res := s.resources[i]
		f := entry{resource: res, ended: d.Ended, Finding: Finding{
			ID: res.ID, Kind: res.Kind, UID: res.UID, Owner: res.Owner, CreatedAt: res.CreatedAt,
			Reason: d.Reason, Detail: plaintext.Truncate(d.Detail, payload.MaxDetail), IsOrphan: d.Orphan,
		}}
		switch {
		case d.Orphan:
			all = append(all, f)
		case d.Uncertain:
			uncertain = append(uncertain, f)
		case s.in.Everything && d.Reason != ownership.ReasonForeign:
			others = append(others, f)
		}
	}
	return slices.Concat(all, uncertain, others)
}

// deleteAll deletes the orphans and returns how many deletes the backend accepted.
func (s *sweeper) deleteAll(ctx context.Context, orphans []*entry) int {
	var deleted atomic.Int64
	var group errgroup.Group
	group.SetLimit(maxConcurrentDeletes)
	for _, f := range orphans {
		group.Go(func() error {
			s.delete(ctx, f)
			if f.Deleted {
				deleted.Add(1)
			}
			providers.Progress(ctx, deleted.Load(), int64(len(orphans)), "orphans deleted")
			return nil
		})
	}
	_ = group.Wait()
	return int(deleted.Load())
}

// delete rechecks the owner first, because the instance may have been adopted since the
// decision. The next sweep retries a failed delete.
func (s *sweeper) delete(ctx context.Context, f *entry) {
	log := providers.Logger(ctx).With(slog.String("id", f.ID), slog.String("uid", f.UID),
		slog.String("owner", f.Owner), slog.String("why", f.Reason), slog.String("proof", f.Detail))
	_, err := invoke.WithTimeout(ctx, deleteTimeout, s.in.Provider, func(ctx context.Context) (struct{}, error) {
		if recheck := s.lookUpOwner(ctx, f.resource); !recheck.Orphan {
			return struct{}{}, fmt.Errorf("kept after rechecking the owner: %s %s", recheck.Reason, recheck.Detail)
		}
		return struct{}{}, s.provider.Delete(ctx, f.ID)
	})
	if ctx.Err() != nil && err != nil {
		err = errors.Join(errors.New("the sweep ran out of time"), err)
	}
	if err != nil {
		f.Error = plaintext.Truncate(err.Error(), payload.MaxDetail)
		log.Warn("failed to delete orphan", slog.String("error", f.Error))
		return
	}
	f.Deleted = true
	log.Info("orphan deleted")
}

func (s *sweeper) decideAll(ctx context.Context) {
	s.decisions = make([]ownership.Decision, len(s.resources))
	var group errgroup.Group
	group.SetLimit(ownership.MaxConcurrentLookups)
	for i, res := range s.resources {
		d, keep := s.policy.shouldKeep(res)
		if keep {
			s.decisions[i] = d
			continue
		}
		group.Go(func() error {
			s.decisions[i] = s.lookUpOwner(ctx, res)
			return nil
		})
	}
	_ = group.Wait()
}

// lookUpOwner classifies a resource by reading its owner from Temporal's primary storage.
func (s *sweeper) lookUpOwner(ctx context.Context, res ownership.Resource) ownership.Decision {
	state, err := s.Owners.Owner(ctx, res.Owner, res.UID)
	if err != nil {
		return ownership.Decision{
			Reason: ownership.ReasonLookupFailed, Uncertain: true, Detail: plaintext.Truncate(err.Error(), payload.MaxDetail),
		}
	}
	return s.policy.decide(res, state)
}
