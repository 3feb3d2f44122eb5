package feedback

import (
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/banlist"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/internal/policy/sitenews"
)

// RateLimit is a site's request for fewer requests, such as a response with status 429.
type RateLimit struct {
	Domain     string
	Exit       string // an egress IP or the ID of a list entry; empty if unknown
	At         time.Time
	RetryAfter time.Duration // 0 if the site gave none
	// Relayed is set if the limit has come through Temporal or from another gateway.
	Relayed bool
}

// limitOwner is the share of the workflow's storage that rate limits and unpauses have. It is not a valid namespace.
const limitOwner = ":limits"

// OnRateLimit has f called with the rate limits that this or any other process takes. It may get one more
// than once, also after it has ended. f replaces an earlier function, and must not block.
func (s *Store) OnRateLimit(f func(RateLimit)) { s.onRateLimit.Store(&f) }

// TakeRateLimit applies l in this process before it returns, and queues it for the others.
func (s *Store) TakeRateLimit(l RateLimit) {
	s.applyRateLimit(l)
	s.note(sitenews.Pause, l.Domain, l.Exit, l.At, l.RetryAfter)
	key := banlist.Key{Kind: banlist.Pause, Name: l.Exit, At: l.At, RetryAfter: l.RetryAfter}
	s.enqueue(feedbackmsg.Report{Namespace: limitOwner, Domain: l.Domain, EgressIP: key.String(), At: l.At.UTC()})
}

func (s *Store) applyRateLimit(l RateLimit) {
	if f := s.onRateLimit.Load(); f != nil {
		(*f)(l)
	}
}

// applyRateLimits applies those in the workflow's list.
func (s *Store) applyRateLimits(stored map[string]map[string]int64) {
	for domain, keys := range stored {
		for text := range keys {
			key := banlist.ParseKey(text)
			if key.Kind != banlist.Pause {
				continue
			}
			at := s.note(sitenews.Pause, domain, key.Name, key.At, key.RetryAfter)
			s.applyRateLimit(RateLimit{Domain: domain, Exit: key.Name, At: at, RetryAfter: key.RetryAfter, Relayed: true})
		}
	}
}
