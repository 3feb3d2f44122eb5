package activities

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/providers"
)

const (
	maxConcurrentDeletes = 4
	// deleteTimeout is generous because some backends delete synchronously.
	deleteTimeout = time.Minute
)

// sweeper holds the state of one SweepOrphans call.
type sweeper struct {
	*Orphans
	in        SweepInput
	policy    policy
	provider  providers.Provider
	resources []resource
	decisions []decision // parallel to resources
}

// collect deletes the orphans, unless this is a dry run or there are too many.
func (c *sweeper) collect(ctx context.Context) SweepReport {
	r := SweepReport{Provider: c.in.Provider}
	r.count(c.decisions)
	if !c.in.Force {
		r.Refused = checkDeleteLimit(c.resources, c.decisions)
	}
	findings := c.findings()
	if !c.in.Plan && r.Refused == "" {
		r.Deleted = c.deleteAll(ctx, findings)
	}
	budget, items := ReportBudget(), make([]Finding, len(findings))
	for i, f := range findings {
		items[i] = f.Finding
	}
	r.Findings = Take(&budget, items)
	r.Unlisted = len(findings) - len(r.Findings)
	return r
}

func (r *SweepReport) count(decisions []decision) {
	for _, d := range decisions {
		if d.Reason == whyForeign {
			continue
		}
		r.Listed++
		switch {
		case d.Orphan:
			r.Convicts++
		case d.Uncertain:
			r.Doubts++
		case d.Reason == whyYoung:
			r.Young++
		case d.Reason == whyListed, d.Reason == whyRuns:
			r.Living++
		}
	}
}

// entry pairs a finding with its resource.
type entry struct {
	Finding
	resource resource
}

// findings returns the orphans, then the uncertain resources and, if Everything is set, the
// rest.
func (c *sweeper) findings() (all []entry) {
	var uncertain, others []entry
	for i, d := range c.decisions {
		res := c.resources[i]
		f := entry{resource: res, Finding: Finding{
			ID: res.ID, Kind: res.Kind, UID: res.UID, Owner: res.Owner, CreatedAt: res.CreatedAt,
			Why: d.Reason, Proof: cutTo(d.Detail, proofKept), Convict: d.Orphan,
		}}
		switch {
		case d.Orphan:
			all = append(all, f)
		case d.Uncertain:
			uncertain = append(uncertain, f)
		case c.in.Everything && d.Reason != whyForeign:
			others = append(others, f)
		}
	}
	return slices.Concat(all, uncertain, others)
}

// deleteAll deletes the orphans and returns how many deletes the backend accepted.
func (c *sweeper) deleteAll(ctx context.Context, findings []entry) int {
	var deleted atomic.Int64
	var group errgroup.Group
	group.SetLimit(maxConcurrentDeletes)
	for i := range findings {
		f := &findings[i]
		if !f.Convict {
			break // orphans are sorted first
		}
		group.Go(func() error {
			c.delete(ctx, f)
			if f.Deleted {
				deleted.Add(1)
			}
			providers.Progress(ctx, deleted.Load(), int64(len(findings)), "orphans deleted")
			return nil
		})
	}
	_ = group.Wait()
	return int(deleted.Load())
}

// delete rechecks the owner first, because the instance may have been adopted since the
// decision. The next sweep retries a failed delete.
func (c *sweeper) delete(ctx context.Context, f *entry) {
	log := providers.Logger(ctx).With(slog.String("id", f.ID), slog.String("uid", f.UID),
		slog.String("owner", f.Owner), slog.String("why", f.Why), slog.String("proof", f.Proof))
	_, err := bounded(ctx, deleteTimeout, c.in.Provider, func(ctx context.Context) (struct{}, error) {
		if recheck := c.lookUpOwner(ctx, f.resource); !recheck.Orphan {
			return struct{}{}, fmt.Errorf("kept after rechecking the owner: %s %s", recheck.Reason, recheck.Detail)
		}
		return struct{}{}, c.provider.Delete(ctx, f.ID)
	})
	if ctx.Err() != nil && err != nil {
		err = errors.Join(errors.New("the sweep ran out of time"), err)
	}
	if err != nil {
		f.Error = cutTo(err.Error(), proofKept)
		log.Warn("failed to delete orphan", slog.String("error", f.Error))
		return
	}
	f.Deleted = true
	log.Info("orphan deleted")
}
