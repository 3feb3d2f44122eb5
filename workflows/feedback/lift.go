package feedback

import (
	"time"

	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

const (
	// maxLiftsBytes is the part of maxBansBytes that lifts may take.
	maxLiftsBytes = maxBansBytes / 2
	liftCost      = 25 // per lift, excluding its key
)

// lift ends a ban, unless a later report has extended it. The lift is remembered, because
// processes that cache the ban must learn of it, and because earlier reports may still be queued.
// Applying it is idempotent.
func (s *State) lift(l feedbackmsg.Lift) {
	if l.Domain == "" || l.Key == "" || s.lifted(l.Domain, l.Key, l.At) {
		return
	}
	if s.Lifts == nil {
		s.Lifts = map[string]map[string]int64{}
	}
	if s.Lifts[l.Domain] == nil {
		s.Lifts[l.Domain] = map[string]int64{}
	}
	s.Lifts[l.Domain][l.Key] = l.At.UnixNano()
	s.Revision++
	if s.Bans[l.Domain][l.Key] > l.Through {
		return
	}
	s.unban(l.Domain, l.Key)
	if !s.liftsKeepCases {
		for _, proxy := range l.Proxies {
			delete(s.Reports[proxy].Bans, hashDomain(l.Domain))
		}
	}
}

// lifted reports whether a lift overrides a report made at the given time.
func (s *State) lifted(domain, key string, at time.Time) bool {
	liftedAt, ok := s.Lifts[domain][key]
	return ok && at.UnixNano() <= liftedAt
}

// pruneLifts forgets the lifts whose reports could no longer matter, and then the oldest
// beyond maxLiftsBytes. It returns the size of the rest.
func (s *State) pruneLifts(now time.Time) (size int) {
	from := now.Add(-max(s.Policy.BanFor, s.Policy.Window)).UnixNano()
	var entries []entry
	for _, domain := range workflow.DeterministicKeys(s.Lifts) {
		keys := s.Lifts[domain]
		dropBefore(keys, from)
		for _, key := range workflow.DeterministicKeys(keys) {
			cost := len(key) + liftCost + nameShare(domain, len(keys))
			entries = append(entries, entry{name: domain, ip: key, at: keys[key], cost: cost})
		}
	}
	_, drop := split(entries, maxLiftsBytes)
	for _, e := range drop {
		delete(s.Lifts[e.name], e.ip)
	}
	for _, domain := range workflow.DeterministicKeys(s.Lifts) {
		if len(s.Lifts[domain]) == 0 {
			delete(s.Lifts, domain)
			continue
		}
		size += len(domain) + keyCost
		for _, key := range workflow.DeterministicKeys(s.Lifts[domain]) {
			size += len(key) + liftCost
		}
	}
	return size
}
