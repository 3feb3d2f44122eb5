package feedback

import (
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/banlist"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/internal/policy/sitenews"
)

// OnUnpause has f called when any process has lifted the rate limits that a site made up to a given time. It may get
// a call more than once, but gets it before those rate limits if they arrive together. f replaces an earlier function,
// and must not block.
func (s *Store) OnUnpause(f func(site string, at time.Time)) { s.onUnpause.Store(&f) }

// ShareUnpause tells other processes, and those that start later, that the caller has ended a site's pauses.
// The unpause is newer than those pauses, so it stays in the workflow's list until they have expired.
func (s *Store) ShareUnpause(site string, at time.Time) {
	s.note(sitenews.Unpause, site, "", at, 0)
	key := banlist.Key{Kind: banlist.Unpause, At: at}
	s.enqueue(feedbackmsg.Report{Namespace: limitOwner, Domain: site, EgressIP: key.String(), At: at.UTC()})
}

func (s *Store) applyUnpause(site string, at time.Time) {
	if f := s.onUnpause.Load(); f != nil {
		(*f)(site, at)
	}
}

// applyUnpauses applies those in the workflow's list.
func (s *Store) applyUnpauses(stored map[string]map[string]int64) {
	for site, keys := range stored {
		for text := range keys {
			key := banlist.ParseKey(text)
			if key.Kind != banlist.Unpause {
				continue
			}
			at := s.note(sitenews.Unpause, site, "", key.At, 0)
			s.applyUnpause(site, at)
		}
	}
}
