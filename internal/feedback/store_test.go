package feedback_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

var _ feedback.Fleet = (*fleet.Client)(nil)

var epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// fixture is a Store together with its fake Fleet and Clock.
type fixture struct {
	*feedback.Store
	registry *prometheus.Registry
	ticks    chan time.Time
	log      bytes.Buffer

	mu        sync.Mutex
	now       time.Time
	fail      error
	bans      feedbackmsg.Snapshot
	revisions []int64 // passed to Bans
	batches   []feedbackmsg.Batch
}

func newFixture() *fixture {
	f := &fixture{now: epoch, registry: prometheus.NewRegistry(), ticks: make(chan time.Time)}
	f.Store = feedback.New(f, feedback.Options{
		Logger: slog.New(slog.NewTextHandler(&f.log, nil)), Clock: f, Metrics: feedback.NewMetrics(f.registry),
	})
	return f
}

func (f *fixture) Now() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now
}

func (f *fixture) Ticker(time.Duration) (<-chan time.Time, func()) { return f.ticks, func() {} }

func (f *fixture) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fixture) SendFeedback(_ context.Context, b feedbackmsg.Batch) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fail == nil {
		f.batches = append(f.batches, b)
	}
	return f.fail
}

func (f *fixture) Bans(_ context.Context, revision int64) (feedbackmsg.Snapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.revisions = append(f.revisions, revision)
	return f.bans, f.fail
}

func (f *fixture) start(t *testing.T, watched bool) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); f.Run(ctx, func() bool { return watched }) }()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return stop
}

// tick advances the clock and waits for the work that is due, except a background load.
func (f *fixture) tick(by time.Duration) {
	f.set(func() { f.now = f.now.Add(by) })
	f.ticks <- epoch
	f.ticks <- epoch // received only after the previous tick is handled
}

func (f *fixture) sent() (n int) {
	f.set(func() { n = len(f.batches) })
	return n
}

func newReport(domain, ip string, kind v1.ReportKind) feedbackmsg.Report {
	return feedbackmsg.Report{
		Provider: "gcp", Namespace: "default", Name: "a", UID: "u", EgressIP: ip, Domain: domain, Kind: kind, At: epoch,
	}
}

func TestStore_LimitsBatchRateAndSize(t *testing.T) {
	t.Parallel()
	f := newFixture()
	for i := range feedbackmsg.MaxBatch + 3 {
		f.Take(newReport(fmt.Sprintf("site-%d.example", i), "203.0.113.7", v1.ReportSlow))
	}
	f.start(t, false)
	f.tick(0)
	f.tick(time.Millisecond)
	f.tick(time.Second - time.Millisecond - 1)
	require.Equal(t, 1, f.sent())
	f.tick(1)
	require.Equal(t, 2, f.sent())
	f.set(func() {
		require.Len(t, f.batches[0].Reports, feedbackmsg.MaxBatch)
		require.Len(t, f.batches[1].Reports, 3)
	})
	f.tick(time.Minute)
	require.Equal(t, 2, f.sent(), "the queue is empty")
}

func TestStore_RetriesAndFlushes(t *testing.T) {
	t.Parallel()
	f := newFixture()
	f.fail = errors.New("unreachable")
	f.Take(newReport("example.com", "203.0.113.7", v1.ReportBanned))
	stop := f.start(t, false)
	for range 3 {
		f.tick(time.Second)
	}
	f.set(func() { f.fail = nil })
	require.Zero(t, f.sent())
	f.tick(time.Second)
	require.Equal(t, 1, f.sent())
	f.Take(newReport("last.example", "203.0.113.7", v1.ReportBanned))
	stop()
	require.Len(t, f.batches, 2)
	require.Equal(t, "last.example", f.batches[1].Reports[0].Domain)
	require.Equal(t, 1, strings.Count(f.log.String(), "cannot send reports"), "one line per outage")
	require.NotContains(t, f.log.String(), "example.com")
}

func TestStore_DeduplicatesQueuedReports(t *testing.T) {
	t.Parallel()
	f := newFixture()
	for range 3 {
		require.Equal(t, epoch.Add(time.Hour), f.Take(newReport("example.com", "203.0.113.7", v1.ReportBanned)))
		require.Zero(t, f.Take(newReport("example.com", "203.0.113.7", v1.ReportSlow)))
	}
	f.start(t, false)()
	require.Len(t, f.batches, 1)
	require.Len(t, f.batches[0].Reports, 2)
	require.Equal(t, feedback.DefaultPolicy(), f.batches[0].Policy)
}

func TestStore_MergesStoredAndLocalBans(t *testing.T) {
	t.Parallel()
	f := newFixture()
	require.False(t, f.Known())
	f.fail = errors.New("no worker")
	f.Load(t.Context())
	require.False(t, f.Known(), "a failed load is not an empty list")
	f.fail = nil
	f.bans = feedbackmsg.Snapshot{Revision: 7, Bans: map[string]map[string]int64{
		"example.com": {"203.0.113.1": epoch.Add(time.Minute).Unix(), "203.0.113.2": epoch.Unix()},
	}}
	f.Take(newReport("example.com", "203.0.113.3", v1.ReportCaptcha))
	f.Load(t.Context())
	require.True(t, f.Known())
	banned := f.For("www.example.com")
	for ip, want := range map[string]bool{
		"203.0.113.1": true, "203.0.113.2": false, "203.0.113.3": true, "203.0.113.4": false, "": false,
	} {
		require.Equal(t, want, banned(ip), ip)
	}
	require.False(t, f.For("com")("203.0.113.1"), "a ban does not cover parent domains")
	require.False(t, f.For("example.org")("203.0.113.1"))
	f.bans.Bans = nil // the response for a current revision
	f.Load(t.Context())
	require.Equal(t, []int64{0, 0, 7}, f.revisions)
	require.True(t, banned("203.0.113.1"))
	f.set(func() { f.now = f.now.Add(time.Minute) })
	require.False(t, banned("203.0.113.1"))
	require.True(t, banned("203.0.113.3"))
}

func TestStore_IPAddressHasNoParentDomain(t *testing.T) {
	t.Parallel()
	f := newFixture()
	f.Take(newReport("113.7", "203.0.113.1", v1.ReportBanned))
	require.False(t, f.For("203.0.113.7")("203.0.113.1"))
	require.True(t, f.For("x.113.7")("203.0.113.1"))
}

func TestStore_PollsFasterWhileWatched(t *testing.T) {
	t.Parallel()
	for watched, want := range map[bool]int{false: 3, true: 11} {
		f := newFixture()
		stop := f.start(t, watched)
		f.tick(0)
		loads := func() (n int) { f.set(func() { n = len(f.revisions) }); return n }
		for i := range 10 {
			f.tick(time.Second)
			atLeast := 1 + (i+1)/5
			if watched {
				atLeast = i + 2
			}
			require.Eventually(t, func() bool { f.tick(0); return loads() >= atLeast }, time.Minute, time.Millisecond)
		}
		stop()
		require.Equal(t, want, loads())
	}
}

func TestStore_BoundsAndCountsOverflow(t *testing.T) {
	t.Parallel()
	f := newFixture()
	for i := range 25_000 {
		r := newReport(fmt.Sprintf("site-%d.example", i), "203.0.113.7", v1.ReportBanned)
		r.At = epoch.Add(time.Duration(i) * time.Second)
		f.Take(r)
	}
	f.bans.Dropped = 3
	f.Load(t.Context())
	require.True(t, f.For("site-24999.example")("203.0.113.7"), "the newest stay")
	require.False(t, f.For("site-0.example")("203.0.113.7"))
	bans, err := gauge(f, "egressfleet_feedback_bans")
	require.NoError(t, err)
	require.LessOrEqual(t, bans, 20_000.0)
	require.GreaterOrEqual(t, bans, 18_000.0)
	require.NoError(t, testutil.GatherAndCompare(f.registry, strings.NewReader(`
# HELP egressfleet_feedback_bans_dropped Bans evicted before expiry because the ban list was full.
# TYPE egressfleet_feedback_bans_dropped gauge
egressfleet_feedback_bans_dropped 3
# HELP egressfleet_feedback_lost_total Reports dropped because the send queue was full.
# TYPE egressfleet_feedback_lost_total counter
egressfleet_feedback_lost_total 20000
# HELP egressfleet_feedback_reports_total Client reports accepted, by kind.
# TYPE egressfleet_feedback_reports_total counter
egressfleet_feedback_reports_total{kind="banned"} 25000
egressfleet_feedback_reports_total{kind="captcha"} 0
egressfleet_feedback_reports_total{kind="denied"} 0
egressfleet_feedback_reports_total{kind="rateLimited"} 0
egressfleet_feedback_reports_total{kind="siteError"} 0
egressfleet_feedback_reports_total{kind="slow"} 0
egressfleet_feedback_reports_total{kind="timeout"} 0
# HELP egressfleet_feedback_waiting Reports queued for sending to Temporal.
# TYPE egressfleet_feedback_waiting gauge
egressfleet_feedback_waiting 5000
`), "egressfleet_feedback_bans_dropped", "egressfleet_feedback_lost_total", "egressfleet_feedback_reports_total",
		"egressfleet_feedback_waiting"))
}

func TestStore_BoundsBansWithEqualExpiry(t *testing.T) {
	t.Parallel()
	f := newFixture()
	for i := range 25_000 {
		f.Take(newReport(fmt.Sprintf("site-%d.example", i), "203.0.113.7", v1.ReportBanned))
	}
	bans, err := gauge(f, "egressfleet_feedback_bans")
	require.NoError(t, err)
	require.LessOrEqual(t, bans, 20_000.0)
	require.GreaterOrEqual(t, bans, 18_000.0)
}

func gauge(f *fixture, name string) (float64, error) {
	families, err := f.registry.Gather()
	for _, family := range families {
		if family.GetName() == name {
			return family.GetMetric()[0].GetGauge().GetValue(), err
		}
	}
	return 0, errors.Join(err, errors.New("no "+name))
}

func TestStore_FloodKeepsOtherNamespaces(t *testing.T) {
	t.Parallel()
	const ip = "203.0.113.7"
	f := newFixture()
	f.bans.Bans = map[string]map[string]int64{"loaded.example": {ip: epoch.Unix() + 1}}
	f.Load(t.Context())
	busy := func(domain string, after time.Duration) {
		r := newReport(domain, ip, v1.ReportBanned)
		r.Namespace, r.At = "busy", epoch.Add(after)
		f.Take(r)
	}
	busy("loaded.example", 0)
	busy("early.example", 0)
	f.Take(newReport("early.example", ip, v1.ReportBanned))
	for i := range 21_000 {
		busy(fmt.Sprintf("site-%d.example", i), time.Minute)
	}
	late := newReport("late.example", ip, v1.ReportBanned)
	f.Take(late)
	for _, domain := range []string{"loaded.example", "early.example", "late.example"} {
		assert.True(t, f.For(domain)(ip), domain)
	}
	f.start(t, false)()
	assert.Contains(t, f.batches[0].Reports[:4], late, "a full queue neither drops nor delays it")
	assert.Len(t, f.batches, 5000/feedbackmsg.MaxBatch)
}
