// Package teardown deletes instances directly on a backend, without Temporal or a worker, and
// verifies that they are gone.
package teardown

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
)

const (
	// Timeout bounds the work on one backend.
	Timeout = retry.Limit
	// CallTimeout bounds each call to a backend.
	CallTimeout = time.Minute

	// FirstPollInterval is the default of Sweep.Interval.
	FirstPollInterval = 250 * time.Millisecond
	// MaxPollInterval keeps the wait for slow deletes within a cloud's rate limit.
	MaxPollInterval = 2 * time.Second

	maxConcurrentDeletes = 8
)

// Sweep deletes a directory's instances on one backend, in rounds of one listing and its deletes.
type Sweep struct {
	Provider providers.Provider
	// MayHaveUsed is as in List.
	MayHaveUsed func(location string) bool
	// Retries follows the rounds that fail.
	Retries  *retry.Step
	Interval time.Duration // the first delay between rounds that have not failed; zero for FirstPollInterval
	// Claim receives each listing before anything in it is deleted, and returns the instances to
	// delete. Its error means that there may be others, whose owner is unknown or that are not listed yet.
	Claim func(ctx context.Context, listed []providers.Instance, missing Gaps) ([]providers.Instance, error)

	refused map[string]error // permanent errors of Delete, by ID
}

// round is the outcome of one listing and its deletes.
type round struct {
	deleting int // deletes that the backend has accepted and not finished
	errs     []error
}

// Run returns nil only after a complete listing has shown nothing of this directory. An accepted
// delete proves nothing, because it can still fail. The listings have leftovers of any age.
func (s *Sweep) Run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(upkeep.Stopped(ctx), Timeout)
	defer cancel()
	s.refused = map[string]error{}
	interval := cmp.Or(s.Interval, FirstPollInterval)
	for {
		r := s.round(ctx)
		passing, lasting := r.splitErrors()
		switch {
		case r.deleting > 0: // errors can wait while other instances make progress
			if err := Pause(ctx, max(interval, providers.RetryAfter(passing))); err != nil {
				return errors.Join(lasting, passing, fmt.Errorf("%d accepted deletes have not finished: %w", r.deleting, err))
			}
			interval = min(2*interval, MaxPollInterval)
		case passing == nil:
			return lasting
		default:
			if err := s.Retries.Wait(ctx, passing); err != nil {
				return errors.Join(lasting, err)
			}
		}
	}
}

func (s *Sweep) round(ctx context.Context) (r round) {
	callCtx, cancel := context.WithTimeout(ctx, CallTimeout)
	listed, err := List(callCtx, s.Provider, s.MayHaveUsed)
	cancel()
	if err != nil {
		return round{errs: []error{err}}
	}
	missing := listed.Gaps
	if err := missing.Err(); err != nil {
		r.errs = append(r.errs, fmt.Errorf("the listing is incomplete: %w", err))
	}
	own, err := s.Claim(ctx, listed.all(), missing)
	if err != nil {
		r.errs = append(r.errs, err)
	}
	for n, err := range s.deleteEach(ctx, own) {
		if err == nil {
			r.deleting++
			continue
		}
		r.errs = append(r.errs, err)
		if providers.ClassOf(err) == providers.ErrPermanent {
			s.refused[own[n].ID] = err
		}
	}
	return r
}

// deleteEach returns one result per instance.
func (s *Sweep) deleteEach(ctx context.Context, instances []providers.Instance) []error {
	errs := make([]error, len(instances))
	var group errgroup.Group
	group.SetLimit(maxConcurrentDeletes)
	for n, i := range instances {
		errs[n] = cmp.Or(s.refused[i.ID], ctx.Err())
		if errs[n] != nil || i.Deleting {
			continue
		}
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, CallTimeout)
			defer cancel()
			errs[n] = s.Provider.Delete(ctx, i.ID)
			return nil
		})
	}
	_ = group.Wait() // the results are in errs
	return errs
}

// splitErrors returns the errors that a retry cannot resolve, and of the others the one that asks for the longest wait.
func (r round) splitErrors() (passing, lasting error) {
	for _, err := range r.errs {
		switch {
		case !retry.MayPass(err):
			lasting = errors.Join(lasting, err)
		case passing == nil, providers.RetryAfter(err) > providers.RetryAfter(passing):
			passing = err
		}
	}
	return passing, lasting
}

// Pause waits for delay, and fails at once if that would pass the deadline of ctx.
func Pause(ctx context.Context, delay time.Duration) error {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= delay {
		return fmt.Errorf("the next attempt, in %s, would exceed the limit of %s", delay.Round(time.Second), Timeout)
	}
	return sleep.For(ctx, delay)
}
