package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/providers"
)

const (
	// sweepTimeout bounds the work on one backend, and callTimeout each call to it.
	sweepTimeout = 10 * time.Minute
	callTimeout  = time.Minute

	// maxAttempts is the number of failed rounds in a row that end a sweep. The delay between
	// them starts at firstRetryDelay and doubles.
	maxAttempts     = 5
	firstRetryDelay = time.Second
	// maxPollInterval keeps the wait for slow deletes within a cloud's rate limit.
	maxPollInterval = 2 * time.Second
	// pendingInterval is the delay between rounds while a create's outcome is unknown.
	pendingInterval = 10 * time.Second

	maxConcurrentDeletes = 8
)

// sweep deletes a directory's instances on one backend, in rounds of one listing and its deletes.
type sweep struct {
	provider providers.Provider
	attempts int
	interval time.Duration // the first delay between rounds that have not failed; zero for pollInterval
	// claim receives each listing before anything in it is deleted, and returns the instances to
	// delete. Its error means that the owner of another instance is unknown.
	claim func(ctx context.Context, listed []providers.Instance, missing gaps) ([]providers.Instance, error)
	// retrying is called before the delay that follows a failed round.
	retrying func(err error, delay time.Duration)

	refused map[string]error // permanent errors of Delete, by ID
}

// round is the outcome of one listing and its deletes.
type round struct {
	deleting int  // deletes that the backend has accepted and not finished
	pending  bool // a create may still produce an instance, which is worth waiting for
	errs     []error
}

// run returns nil only after a complete listing has shown nothing of this directory. An accepted
// delete proves nothing, because it can still fail.
func (s *sweep) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	s.refused = map[string]error{}
	failures, interval := 0, cmp.Or(s.interval, pollInterval)
	for {
		r := s.round(ctx)
		delay, retryable := r.retryAfter()
		switch {
		case r.deleting > 0: // errors do not count while other instances make progress
			failures, delay, interval = 0, max(delay, interval), min(2*interval, maxPollInterval)
		case r.pending:
			delay = max(delay, pendingInterval)
			s.retrying(r.errs[0], delay)
		case !retryable || failures+1 >= s.attempts || ctx.Err() != nil:
			return errors.Join(r.errs...)
		default:
			delay = max(delay, firstRetryDelay<<failures)
			failures++
			s.retrying(r.errs[0], delay)
		}
		if err := pause(ctx, delay); err != nil {
			if r.deleting > 0 {
				err = fmt.Errorf("%d accepted deletes have not finished: %w", r.deleting, err)
			}
			return errors.Join(append(r.errs, err)...)
		}
	}
}

func (s *sweep) round(ctx context.Context) (r round) {
	callCtx, cancel := context.WithTimeout(ctx, callTimeout)
	listed, missing, err := listResources(callCtx, s.provider)
	cancel()
	if err != nil {
		return round{errs: []error{err}}
	}
	if err := missing.err(); err != nil {
		r.errs = append(r.errs, fmt.Errorf("the listing is incomplete: %w", err))
	}
	r.pending = len(missing.pending) > 0 && len(missing.unread) == 0
	own, err := s.claim(ctx, listed, missing)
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
func (s *sweep) deleteEach(ctx context.Context, instances []providers.Instance) []error {
	errs := make([]error, len(instances))
	var group errgroup.Group
	group.SetLimit(maxConcurrentDeletes)
	for n, i := range instances {
		if errs[n] = cmp.Or(s.refused[i.ID], ctx.Err()); errs[n] != nil || i.Deleting {
			continue
		}
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			errs[n] = s.provider.Delete(ctx, i.ID)
			return nil
		})
	}
	_ = group.Wait() // the results are in errs
	return errs
}

// retryAfter returns the longest delay that the backend asked for, and whether a retry could
// resolve any of the errors.
func (r round) retryAfter() (delay time.Duration, retryable bool) {
	for _, err := range r.errs {
		delay = max(delay, providers.RetryAfter(err))
		permanent := providers.ClassOf(err) == providers.ErrPermanent || errors.Is(err, errNoDatabase)
		retryable = retryable || !permanent
	}
	return delay, retryable
}

// pause waits for delay, and fails at once if that would pass the deadline of ctx.
func pause(ctx context.Context, delay time.Duration) error {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= delay {
		return fmt.Errorf("the next attempt, in %s, would exceed the limit of %s", delay.Round(time.Second), sweepTimeout)
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(delay):
		return nil
	}
}
