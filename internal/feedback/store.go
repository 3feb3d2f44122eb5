// Package feedback batches client reports for the feedback workflow, and caches the resulting
// bans of egress IPs by site.
//
// # How a ban spreads
//
// The process that takes a report applies its ban at once, and queues the report for the workflow. Other processes poll
// the workflow's list, so they apply the ban within loadInterval. Gateways also tell their peers directly, which needs
// no Temporal (peers.go). A ban is keyed by the egress IP, so it outlives the proxy that was reported.
//
// # Lifts
//
// A lift overrides every earlier report of its ban, even one that is still queued. Otherwise a batch that arrived late
// would bring the ban back. Those reports also stop counting toward a replacement, but a replacement that has begun
// continues. While no worker confirms a lift, the process drops the ban itself, and repeats the lift (lift.go).
package feedback

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/internal/policy/sitenews"
)

// Fleet is the part of the fleet client that a Store uses. SendFeedback must be idempotent. Bans
// omits the list if the revision is current, and succeeds if nothing was ever reported.
type Fleet interface {
	SendFeedback(ctx context.Context, b feedbackmsg.Batch) error
	Bans(ctx context.Context, revision int64) (feedbackmsg.Snapshot, error)
}

// Clock abstracts time for tests.
type Clock interface {
	Now() time.Time
	Ticker(period time.Duration) (ticks <-chan time.Time, stop func())
}

const (
	// tick is the interval at which Run checks for due work.
	tick = 400 * time.Millisecond
	// sendInterval spaces out batches, because each adds an event to the workflow's history.
	sendInterval = time.Second
	// Bans are polled every loadInterval, or every fastLoadInterval while a client is watching.
	loadInterval     = 5 * time.Second
	fastLoadInterval = time.Second
	callTimeout      = 4 * time.Second
)

// DefaultPolicy returns the policy used when none is configured.
func DefaultPolicy() feedbackmsg.Policy {
	return feedbackmsg.Policy{
		BanFor: time.Hour, Window: 15 * time.Minute, Replace: 5, Hold: 5, HoldFor: 5 * time.Minute, Budget: 6, Floor: 80,
	}
}

// Options configures a Store.
type Options struct {
	Policy  feedbackmsg.Policy // zero for DefaultPolicy
	Logger  *slog.Logger       // required
	Clock   Clock              // required
	Metrics *Metrics           // may be nil
}

// Store queues reports and caches bans. It is safe for concurrent use.
type Store struct {
	fleet    Fleet
	policy   feedbackmsg.Policy
	log      *slog.Logger
	clock    Clock
	metrics  *Metrics
	bans     *bans
	sessions *bans // Unix nanoseconds of the latest report, by domain and sessionKey
	queue    *queue

	onRateLimit atomic.Pointer[func(RateLimit)]
	onUnpause   atomic.Pointer[func(site string, at time.Time)]
	news        atomic.Pointer[sitenews.Log] // nil without peers

	stored      *storedList
	revision    atomic.Int64
	loaded      atomic.Bool
	loading     atomic.Bool
	loadFailed  atomic.Bool
	loads       sync.WaitGroup
	lastLoad    time.Time // used only by Run
	lastSend    time.Time // used only by Run
	lastResend  time.Time // used only by Run
	sendFailing bool
}

// New returns a Store. It makes no calls until Run or Load. With a nil Fleet the bans reach no
// workflow, and Run only expires them.
func New(f Fleet, o Options) *Store {
	if o.Policy == (feedbackmsg.Policy{}) {
		o.Policy = DefaultPolicy()
	}
	b := &Store{
		fleet: f, policy: o.Policy, log: o.Logger, clock: o.Clock, metrics: o.Metrics, bans: newBans(),
		sessions: newBans(), queue: newQueue(), stored: new(storedList),
	}
	o.Metrics.registerGauges(b)
	return b
}

// Take queues a report and applies its ban locally at once. It returns the ban's expiry, or the
// zero time for kinds that do not ban. Queued reports are lost if the process is killed.
// A report without a Name only bans: it counts toward no hold or replacement.
func (s *Store) Take(r feedbackmsg.Report) (until time.Time) {
	s.metrics.countReport(r.Kind)
	if r.Kind.Bans() {
		k := banKey{r.Domain, r.EgressIP}
		r.At = s.bans.nextTime(k, r.At)
		until = r.At.Add(s.policy.BanFor).UTC().Truncate(time.Second)
		s.bans.addReported(r.Namespace, k, until.Unix(), r.At.UnixNano())
		s.note(sitenews.Ban, r.Domain, r.EgressIP, r.At, until.Sub(r.At))
	}
	if r.Name != "" || r.Kind.Bans() {
		s.enqueue(r)
	}
	return until
}

func (s *Store) enqueue(r feedbackmsg.Report) {
	if s.fleet != nil && s.queue.add(r) {
		s.metrics.countLost()
	}
}

// For returns a function that reports whether a site currently bans an egress IP. The domain
// must be normalised by Domain.
func (s *Store) For(domain string) (banned func(ip string) bool) {
	names := withParents(domain)
	return func(ip string) bool {
		_, until := s.bans.latest(names, ip)
		return until != 0 && until > s.clock.Now().Unix()
	}
}

// Known reports whether the bans have been loaded. Until then For sees only local reports.
func (s *Store) Known() bool { return s.fleet == nil || s.loaded.Load() }

// Run sends reports and polls the bans until ctx is done, then flushes the queue. It polls
// faster while watched returns true.
func (s *Store) Run(ctx context.Context, watched func() bool) {
	ticks, stop := s.clock.Ticker(tick)
	defer stop()
	defer s.loads.Wait()
	for {
		s.tick(ctx, watched())
		select {
		case <-ctx.Done():
			s.flush(context.WithoutCancel(ctx))
			return
		case <-ticks:
		}
	}
}

func (s *Store) tick(ctx context.Context, watched bool) {
	now, interval := s.clock.Now(), loadInterval
	if watched {
		interval = fastLoadInterval
	}
	if isDue(s.lastLoad, now, interval) && !s.loading.Swap(true) {
		s.lastLoad = now
		s.loads.Go(func() { // loading needs a worker and must not delay sending, which does not
			defer s.loading.Store(false)
			s.Load(ctx)
		})
	}
	if isDue(s.lastSend, now, sendInterval) && s.queued() > 0 {
		s.lastSend = now
		s.send(ctx)
	}
	s.resendLifts(ctx, now)
}

// isDue reports whether d has elapsed or the clock has gone backwards.
func isDue(since, now time.Time, d time.Duration) bool {
	elapsed := now.Sub(since)
	return elapsed < 0 || elapsed >= d
}

// Load fetches the bans. On failure the cached ones remain.
func (s *Store) Load(ctx context.Context) {
	if s.fleet == nil {
		s.merge(nil, nil)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	got, err := s.fleet.Bans(ctx, s.revision.Load())
	s.loadFailed.Store(err != nil)
	if err != nil {
		s.log.LogAttrs(ctx, slog.LevelDebug, "cannot load bans", slog.String("error", err.Error()))
		return
	}
	s.storeAgain(s.stored.update(got))
	s.merge(got.Bans, got.Lifts)
	s.revision.Store(got.Revision)
	s.loaded.Store(true)
	s.metrics.setEvicted(got.Dropped)
}

// merge adds the workflow's list, which is nil if unchanged, and removes expired entries.
func (s *Store) merge(stored, lifted map[string]map[string]int64) {
	now := s.clock.Now()
	s.applyUnpauses(stored)
	s.applyRateLimits(stored)
	s.noteStoredLifts(lifted)
	exits, sessions := splitSessions(stored)
	s.bans.mergeExits(exits, lifted, now, s.policy.BanFor)
	s.sessions.merge(sessions, now.Add(-s.policy.BanFor).UnixNano())
}

// send sends one batch and reports success. A failed batch stays queued.
func (s *Store) send(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	batch := s.queue.peek()
	err := s.fleet.SendFeedback(ctx, batchOf(s.policy, batch))
	if err != nil {
		if !s.sendFailing { // log once per outage
			s.log.LogAttrs(ctx, slog.LevelWarn, "cannot send reports; they stay queued",
				slog.String("error", err.Error()), slog.Int("waiting", s.queued()))
		}
		s.sendFailing = true
		return false
	}
	s.sendFailing = false
	s.queue.remove(batch)
	return true
}

func (s *Store) flush(ctx context.Context) {
	for sent := true; sent && s.queued() > 0; {
		sent = s.send(ctx)
	}
}

func (s *Store) queued() int { return s.queue.size() }
