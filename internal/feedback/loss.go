package feedback

import (
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

// restoredOwner is the share of the workflow's storage that restored entries have. It is not a valid namespace.
const restoredOwner = ":restored"

// storedList is a copy of the workflow's bans and pauses, for when an operator terminates, resets or deletes it. This
// process would go on obeying them, but Pools, "get bans" and any process that starts later would know of none.
type storedList struct {
	mu   sync.Mutex
	last feedbackmsg.Snapshot
}

// update takes an answer of Fleet.Bans. It returns the previous list if the workflow has been lost since.
func (s *storedList) update(got feedbackmsg.Snapshot) (lost map[string]map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if got.Revision <= s.last.Revision { // unchanged, or overtaken by a concurrent Load
		return nil
	}
	if got.Losses > s.last.Losses {
		lost = s.last.Bans
	}
	s.last = got
	return lost
}

// storeAgain queues entries with the times of their reports, so that each ends when it would have. They count toward
// no hold or replacement.
func (s *Store) storeAgain(lost map[string]map[string]int64) {
	var reports []feedbackmsg.Report
	for domain, keys := range lost {
		for key, until := range keys {
			at := time.Unix(until, 0).Add(-s.policy.BanFor).UTC()
			reports = append(reports, feedbackmsg.Report{Namespace: restoredOwner, Domain: domain, EgressIP: key, At: at})
		}
	}
	// The queue keeps only the first of an exit's pauses, which should be the latest.
	slices.SortFunc(reports, func(x, y feedbackmsg.Report) int { return y.At.Compare(x.At) })
	for _, r := range reports {
		s.enqueue(r)
	}
}
