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
func (b *Store) Take(r feedbackmsg.Report) (until time.Time) {
	b.metrics.countReport(r.Kind)
	if r.Kind.Bans() {
		k := banKey{r.Domain, r.EgressIP}
		r.At = b.bans.nextTime(k, r.At)
		until = r.At.Add(b.policy.BanFor).UTC().Truncate(time.Second)
		b.bans.addReported(r.Namespace, k, until.Unix(), r.At.UnixNano())
		b.note(sitenews.Ban, r.Domain, r.EgressIP, r.At, until.Sub(r.At))
	}
	if r.Name != "" || r.Kind.Bans() {
		b.enqueue(r)
	}
	return until
}

func (b *Store) enqueue(r feedbackmsg.Report) {
	if b.fleet != nil && b.queue.add(r) {
		b.metrics.countLost()
	}
}

// For returns a function that reports whether a site currently bans an egress IP. The domain
// must be normalised by Domain.
func (b *Store) For(domain string) (banned func(ip string) bool) {
	names := withParents(domain)
	return func(ip string) bool {
		_, until := b.bans.latest(names, ip)
		return until != 0 && until > b.clock.Now().Unix()
	}
}

// Known reports whether the bans have been loaded. Until then For sees only local reports.
func (b *Store) Known() bool { return b.fleet == nil || b.loaded.Load() }

// Run sends reports and polls the bans until ctx is done, then flushes the queue. It polls
// faster while watched returns true.
func (b *Store) Run(ctx context.Context, watched func() bool) {
	ticks, stop := b.clock.Ticker(tick)
	defer stop()
	defer b.loads.Wait()
	for {
		b.tick(ctx, watched())
		select {
		case <-ctx.Done():
			b.flush(context.WithoutCancel(ctx))
			return
		case <-ticks:
		}
	}
}

func (b *Store) tick(ctx context.Context, watched bool) {
	now, interval := b.clock.Now(), loadInterval
	if watched {
		interval = fastLoadInterval
	}
	if isDue(b.lastLoad, now, interval) && !b.loading.Swap(true) {
		b.lastLoad = now
		b.loads.Go(func() { // loading needs a worker and must not delay sending, which does not
			defer b.loading.Store(false)
			b.Load(ctx)
		})
	}
	if isDue(b.lastSend, now, sendInterval) && b.queued() > 0 {
		b.lastSend = now
		b.send(ctx)
	}
	b.resendLifts(ctx, now)
}

// isDue reports whether d has elapsed or the clock has gone backwards.
func isDue(since, now time.Time, d time.Duration) bool {
	elapsed := now.Sub(since)
	return elapsed < 0 || elapsed >= d
}

// Load fetches the bans. On failure the cached ones remain.
func (b *Store) Load(ctx context.Context) {
	if b.fleet == nil {
		b.merge(nil, nil)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	got, err := b.fleet.Bans(ctx, b.revision.Load())
	b.loadFailed.Store(err != nil)
	if err != nil {
		b.log.LogAttrs(ctx, slog.LevelDebug, "cannot load bans", slog.String("error", err.Error()))
		return
	}
	b.storeAgain(b.stored.update(got))
	b.merge(got.Bans, got.Lifts)
	b.revision.Store(got.Revision)
	b.loaded.Store(true)
	b.metrics.setEvicted(got.Dropped)
}

// merge adds the workflow's list, which is nil if unchanged, and removes expired entries.
func (b *Store) merge(stored, lifted map[string]map[string]int64) {
	now := b.clock.Now()
	b.applyUnpauses(stored)
	b.applyRateLimits(stored)
	b.noteStoredLifts(lifted)
	exits, sessions := splitSessions(stored)
	b.bans.mergeExits(exits, lifted, now, b.policy.BanFor)
	b.sessions.merge(sessions, now.Add(-b.policy.BanFor).UnixNano())
}

// send sends one batch and reports success. A failed batch stays queued.
func (b *Store) send(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	batch := b.queue.peek()
	err := b.fleet.SendFeedback(ctx, batchOf(b.policy, batch))
	if err != nil {
		if !b.sendFailing { // log once per outage
			b.log.LogAttrs(ctx, slog.LevelWarn, "cannot send reports; they stay queued",
				slog.String("error", err.Error()), slog.Int("waiting", b.queued()))
		}
		b.sendFailing = true
		return false
	}
	b.sendFailing = false
	b.queue.remove(batch)
	return true
}

func (b *Store) flush(ctx context.Context) {
	for sent := true; sent && b.queued() > 0; {
		sent = b.send(ctx)
	}
}

func (b *Store) queued() int { return b.queue.size() }
