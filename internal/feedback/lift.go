package feedback

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/internal/policy/sitenews"
)

// resendInterval spaces out the repeats of lifts that the workflow has not applied.
const resendInterval = time.Minute

// lift is what a process remembers of a lifted ban.
type lift struct {
	feedbackmsg.Lift
	confirmed bool // the workflow has applied it, or the peer that made it will resend it
	// stamp is the lift's time in the workflow, in Unix nanoseconds. For a peer's lift, it is by that peer's clock.
	stamp int64
}

// List returns the active bans without their proxies, in no order. They are stale if the latest
// attempt to load them failed.
func (s *Store) List() v1.BanList {
	return v1.BanList{Items: s.bans.active(s.clock.Now()), Stale: s.loadFailed.Load()}
}

// Restore adds bans from the List of an earlier process. It omits those that this process knows to be lifted, and
// reports none of them again.
//
// Lifts are not saved with the bans. So without Temporal, a lifted ban can return from a peer that missed the lift,
// after every gateway that knew of the lift has restarted.
func (s *Store) Restore(bans []v1.Ban) {
	// The time of a ban's report is not stored. Assume the earliest, so that any lift that a peer knows of wins.
	reportedAt := s.clock.Now().Add(-s.policy.BanFor)
	for _, ban := range s.bans.restore(bans) {
		fact := sitenews.NewFact(sitenews.Ban, ban.Domain, ban.Exit, reportedAt, ban.Until.Sub(reportedAt))
		fact.Stamp = ban.Until.UnixNano() // the same each time that the ban is restored
		s.news.Load().Note(fact)
	}
}

func (b *bans) restore(bans []v1.Ban) (restored []v1.Ban) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, ban := range bans {
		k := banKey{ban.Domain, ban.Exit}
		if until := ban.Until.Unix(); until > b.lifts[k].Through {
			b.put("", k, until, 0)
			restored = append(restored, ban)
		}
	}
	b.shrink()
	return restored
}

// Lift ends up to feedbackmsg.MaxBatch of the bans from List, and stops their reports from counting
// against their Proxies. Reports made afterwards ban again.
//
// Unlike a report, a lift is not queued: after an error this process keeps the bans, so the
// caller can see them and try again. The signal may still have reached Temporal.
func (s *Store) Lift(ctx context.Context, bans []v1.Ban) (v1.LiftedBans, error) {
	n := min(len(bans), feedbackmsg.MaxBatch)
	result := v1.LiftedBans{Items: bans[:n], Remaining: len(bans) - n}
	if n == 0 {
		return result, nil
	}
	now, lifts := s.clock.Now().UTC(), make([]feedbackmsg.Lift, n)
	for i, ban := range result.Items {
		at := s.bans.nextTime(banKey{ban.Domain, ban.Exit}, now)
		lifts[i] = feedbackmsg.Lift{
			Domain: ban.Domain, Key: ban.Exit, At: at, Proxies: ban.Proxies,
			Through: max(ban.Until.Unix(), at.Add(s.policy.BanFor).Unix()),
		}
	}
	if s.fleet == nil {
		s.applyLifts(lifts)
		return result, nil
	}
	if err := s.sendLifts(ctx, lifts); err != nil {
		return v1.LiftedBans{}, err
	}
	s.applyLifts(lifts)
	s.Load(ctx)
	result.Pending = !s.bans.confirmed(lifts)
	return result, nil
}

// applyLifts applies lifts that this process has made, and tells its peers.
func (s *Store) applyLifts(lifts []feedbackmsg.Lift) {
	s.bans.lift(lifts)
	for _, l := range lifts {
		s.note(sitenews.Lift, l.Domain, l.Key, l.At, time.Unix(l.Through, 0).Sub(l.At))
	}
}

// noteStoredLifts passes the workflow's lifts on to peers. Otherwise a peer without Temporal would keep the bans.
func (s *Store) noteStoredLifts(lifted map[string]map[string]int64) {
	for domain, exits := range lifted {
		for exit, nanos := range exits {
			s.note(sitenews.Lift, domain, exit, time.Unix(0, nanos), s.policy.BanFor)
		}
	}
}

func (s *Store) sendLifts(ctx context.Context, lifts []feedbackmsg.Lift) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return s.fleet.SendFeedback(ctx, feedbackmsg.Batch{Policy: s.policy, Lifts: lifts})
}

// resendLifts repeats the lifts that the workflow has not applied. Their signal may have failed.
func (s *Store) resendLifts(ctx context.Context, now time.Time) {
	if s.fleet == nil || s.loadFailed.Load() || !isDue(s.lastResend, now, resendInterval) {
		return
	}
	s.lastResend = now
	for lifts := range slices.Chunk(s.bans.unconfirmed(), feedbackmsg.MaxBatch) {
		if err := s.sendLifts(ctx, lifts); err != nil {
			s.log.LogAttrs(ctx, slog.LevelDebug, "cannot repeat lifts", slog.String("error", err.Error()))
			return
		}
	}
}

// nextTime returns now, or else the first instant after the known reports and lifts of a ban.
// That keeps their order if the clock is coarse, or behind that of another process.
func (b *bans) nextTime(k banKey, now time.Time) time.Time {
	b.mu.RLock()
	defer b.mu.RUnlock()
	if reported := time.Unix(0, b.all[k].reportedAt).UTC(); reported.After(now) {
		now = reported
	}
	if lifted := b.lifts[k].At; !now.After(lifted) {
		now = lifted.Add(time.Nanosecond)
	}
	return now
}

func (b *bans) lift(lifts []feedbackmsg.Lift) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range lifts {
		b.putLift(lift{Lift: l, stamp: l.At.UnixNano()})
	}
}

// putLift drops a ban, unless this process has taken a later report.
func (b *bans) putLift(l lift) {
	k := banKey{l.Domain, l.Key}
	switch known := b.lifts[k]; {
	case l.At.Before(known.At):
	case l.At.Equal(known.At):
		known.confirmed = known.confirmed || l.confirmed
		b.lifts[k] = known
	default:
		b.lifts[k] = l
		if b.all[k].reportedAt <= l.At.UnixNano() {
			delete(b.all, k)
		}
	}
}

// mergeLifts applies the workflow's lifts, and removes from its list the bans that a lift unknown
// to it has ended. The list may have been read before that lift, or by a worker that ignores lifts.
// Where it knows the lift, the workflow has already decided whether the ban is newer.
func (b *bans) mergeLifts(stored, lifted map[string]map[string]int64, banFor time.Duration) {
	for domain, keys := range lifted {
		for key, nanos := range keys {
			at := time.Unix(0, nanos).UTC()
			l := feedbackmsg.Lift{Domain: domain, Key: key, At: at, Through: at.Add(banFor).Unix()}
			b.putLift(lift{Lift: l, confirmed: true, stamp: nanos})
		}
	}
	for k, l := range b.lifts {
		if lifted[k.domain][k.ip] < l.stamp && stored[k.domain][k.ip] <= l.Through {
			delete(stored[k.domain], k.ip)
		}
	}
}

// mergeExits is merge for the bans of exits, which can be lifted. It may change stored. One lock
// covers both steps, so that no request sees a ban missing that the workflow has renewed.
func (b *bans) mergeExits(stored, lifted map[string]map[string]int64, now time.Time, banFor time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mergeLifts(stored, lifted, banFor)
	b.mergeLocked(stored, now.Unix())
	maps.DeleteFunc(b.lifts, func(_ banKey, l lift) bool { return l.Through <= now.Unix() })
}

func (b *bans) confirmed(lifts []feedbackmsg.Lift) bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return !slices.ContainsFunc(lifts, func(l feedbackmsg.Lift) bool {
		return !b.lifts[banKey{l.Domain, l.Key}].confirmed
	})
}

func (b *bans) unconfirmed() (lifts []feedbackmsg.Lift) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	for _, l := range b.lifts {
		if !l.confirmed {
			lifts = append(lifts, l.Lift)
		}
	}
	return lifts
}
