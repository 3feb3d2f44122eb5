package feedback

import (
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/sitenews"
)

// peersOwner is the share of the table that peers' bans have. It is not a valid namespace.
const peersOwner = ":peers"

// News returns the log through which the worker's gateway exchanges rate limits, unpauses, bans and lifts with its
// peers. The Store keeps that log only from the first call on.
func (s *Store) News() *sitenews.Log {
	s.news.CompareAndSwap(nil, sitenews.NewLog(sitenews.Options{
		Now:    s.clock.Now,
		BanFor: s.policy.BanFor,
		Apply:  s.applyFromPeer,
	}))
	return s.news.Load()
}

// note puts a fact into the log, if there is one. It returns the time with which the fact applies in this process.
func (s *Store) note(kind sitenews.Kind, domain, exit string, at time.Time, length time.Duration) time.Time {
	return s.news.Load().Note(sitenews.NewFact(kind, domain, exit, at, length))
}

// applyFromPeer queues nothing for Temporal, which is the job of the process that saw the event.
func (s *Store) applyFromPeer(f sitenews.Fact) {
	switch f.Kind {
	case sitenews.Pause:
		s.applyRateLimit(RateLimit{Domain: f.Domain, Exit: f.Exit, At: f.At, RetryAfter: f.Length, Relayed: true})
	case sitenews.Unpause:
		s.applyUnpause(f.Domain, f.At)
	case sitenews.Ban:
		s.bans.addFromPeer(f)
	case sitenews.Lift:
		s.bans.liftFromPeer(f)
	}
}

// addFromPeer records a ban, unless a lift has ended it.
func (b *bans) addFromPeer(f sitenews.Fact) {
	b.mu.Lock()
	defer b.mu.Unlock()
	k := banKey{f.Domain, f.Exit}
	if !f.At.After(b.lifts[k].At) {
		return
	}
	b.put(peersOwner, k, f.End().Unix(), f.At.UnixNano())
	b.shrink()
}

func (b *bans) liftFromPeer(f sitenews.Fact) {
	l := lift{confirmed: true, stamp: f.Stamp}
	l.Domain = f.Domain
	l.Key = f.Exit
	l.At = f.At.UTC()
	l.Through = f.End().Unix()

	b.mu.Lock()
	defer b.mu.Unlock()
	b.putLift(l)
	if len(b.lifts) > maxBans { // the ban has ended, and the log still keeps its reports from being heard again
		delete(b.lifts, banKey{f.Domain, f.Exit})
	}
}
