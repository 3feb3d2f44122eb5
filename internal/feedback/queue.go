package feedback

import (
	"slices"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/fairshare"
	"github.com/egressfleet/egressfleet/internal/policy/banlist"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

// maxQueued bounds the reports that wait while Temporal is unavailable.
const maxQueued = 5000

// queue holds distinct unsent reports, and shares its capacity among namespaces.
type queue struct {
	mu      sync.Mutex
	reports []feedbackmsg.Report // oldest first
	queued  map[key]time.Time    // when the report to send was made
	counts  map[string]int       // by namespace
}

// key identifies duplicate reports.
type key struct {
	namespace, name, uid, domain string
	subject                      banlist.Key
	kind                         v1.ReportKind
	madeAt                       int64
}

func keyOf(r feedbackmsg.Report) key {
	subject := banlist.ParseKey(r.EgressIP)
	// Repeated reports about one session or one exit's rate limit share a slot, and the earliest is sent. A later
	// unpause lifts more, so each has its own.
	if subject.Kind != banlist.Unpause {
		subject = banlist.Key{Kind: subject.Kind, Name: subject.Name}
	}
	return key{r.Namespace, r.Name, r.UID, r.Domain, subject, r.Kind, r.CreatedAt.UnixNano()}
}

func newQueue() *queue { return &queue{queued: map[key]time.Time{}, counts: map[string]int{}} }

// add queues r. A full queue drops the newest report of the namespace that has the most.
func (q *queue) add(r feedbackmsg.Report) (dropped bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if at, ok := q.queued[keyOf(r)]; ok {
		// A lift between two reports of a ban overrides only the first, so send the latest.
		if r.Kind.Bans() && r.At.After(at) {
			q.queued[keyOf(r)] = r.At
		}
		return false
	}
	q.queued[keyOf(r)] = r.At
	q.counts[r.Namespace]++
	q.reports = append(q.reports, r)
	if len(q.reports) <= maxQueued {
		return false
	}
	most := 0
	for _, n := range q.counts {
		most = max(most, n)
	}
	i := len(q.reports) - 1
	for q.counts[q.reports[i].Namespace] < most {
		i--
	}
	q.counts[q.reports[i].Namespace]--
	delete(q.queued, keyOf(q.reports[i]))
	q.reports = slices.Delete(q.reports, i, i+1)
	return true
}

// peek returns a copy of the next batch, in which namespaces take turns.
func (q *queue) peek() []feedbackmsg.Report {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch, _ := fairshare.Split(q.reports, feedbackmsg.MaxBatch, func(r feedbackmsg.Report) (string, int) {
		return r.Namespace, 1
	})
	for i, r := range batch {
		batch[i].At = q.queued[keyOf(r)]
	}
	return batch
}

// remove takes a sent batch out of the queue. Some of it may have been dropped since peek.
// A ban that was reported again since then stays.
func (q *queue) remove(batch []feedbackmsg.Report) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range batch {
		if !q.queued[keyOf(r)].After(r.At) {
			delete(q.queued, keyOf(r))
		}
	}
	q.reports = slices.DeleteFunc(q.reports, func(r feedbackmsg.Report) bool {
		_, queued := q.queued[keyOf(r)]
		return !queued
	})
	clear(q.counts)
	for _, r := range q.reports {
		q.counts[r.Namespace]++
	}
}

func (q *queue) size() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.reports)
}
