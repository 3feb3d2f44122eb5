package poolrollouts

import (
	"context"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

// healthInterval is the time between health rounds, which are all that can notice a dead proxy
// while its provider's API is down.
const healthInterval = 3 * time.Second

// loseProvider takes lostProvider away, and waits until every spread Pool has refilled.
func (s *suite) loseProvider(ctx context.Context) error {
	rounds := schedules.HealthRound()
	rounds.Every = healthInterval
	if err := s.Fleet.EnsureSchedules(ctx, rounds); err != nil {
		return err
	}
	s.Lost = s.backend.loseProvider()
	s.Logf("%s: losing the provider %s", s.Lost.Format(clockFormat), lostProvider)
	err := s.inject(ctx, s.LossFaults, func(fault) bool { return len(s.backend.record().createdSince(s.Lost)) > 0 })
	if err != nil {
		return err
	}
	return s.settleSpreadPools(ctx, "all spread Pools refilled", func(r rollout, own record) bool {
		return r.refilled(own, time.Now())
	})
}

// awaitStuckDeletes keeps the provider down until the deletion of every dead member has failed. The
// backend cannot see that, because a deletion starts with a Get and goes no further.
func (s *suite) awaitStuckDeletes(ctx context.Context) error {
	_, err := s.Settle(ctx, "all dead members stuck in deletion", settleTimeout, func() (bool, error) {
		s.NotStuck = nil
		for _, i := range s.backend.record().dead() {
			p, err := s.Fleet.Get(ctx, scenario.Namespace, i.Member)
			if c, _ := p.Status.Condition(v1.ConditionDeleting); err != nil || c.Reason != v1.ReasonTransientError {
				s.NotStuck = append(s.NotStuck, i.Member)
			}
		}
		return len(s.NotStuck) == 0, nil
	})
	return err
}

// restoreProvider brings lostProvider back, and waits until every spread Pool has recovered.
func (s *suite) restoreProvider(ctx context.Context) error {
	s.Returned = s.backend.restoreProvider()
	s.Logf("%s: restoring the provider %s", s.Returned.Format(clockFormat), lostProvider)
	err := s.inject(ctx, s.ReturnFaults, func(fault) bool {
		return slices.ContainsFunc(s.backend.record().dead(), func(i instance) bool { return !i.Deleting.IsZero() })
	})
	if err != nil {
		return err
	}
	return s.settleSpreadPools(ctx, "all spread Pools recovered", func(r rollout, own record) bool {
		return r.recovered(own, s.Returned, time.Now())
	})
}

// settleSpreadPools waits until done holds for each spread Pool and its record.
func (s *suite) settleSpreadPools(ctx context.Context, goal string, done func(rollout, record) bool) error {
	_, err := s.Settle(ctx, goal, settleTimeout, func() (bool, error) {
		all := s.backend.record()
		return !slices.ContainsFunc(s.Rollouts, func(r rollout) bool {
			return r.Change == changeOutage && !done(r, all.of(r.Pool))
		}), nil
	})
	return err
}
