package budget

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

const (
	day   = 24 * time.Hour
	today = "2026-12-29"
)

var (
	aws   = usage.Subject{Provider: "aws"}
	shop  = usage.Subject{Token: "shop"}
	daily = Budget{Subject: shop, Bytes: 1000, Per: PerDay}
)

// testLedger is a Ledger whose clock the test sets.
type testLedger struct {
	*Ledger
	now time.Time
	log output.Log
}

func newTestLedger(opts Options, budgets ...Budget) *testLedger {
	l := &testLedger{now: time.Date(2026, 12, 29, 12, 0, 0, 0, time.UTC)}
	opts.Now = func() time.Time { return l.now }
	opts.Logger = slog.New(slog.NewTextHandler(&l.log, nil))
	l.Ledger = NewLedger(opts)
	l.SetBudgets(budgets)
	return l
}

func (l *testLedger) spend(bytes int)      { l.Count("aws", "shop", bytes) }
func (l *testLedger) pass(d time.Duration) { l.now = l.now.Add(d) }
func (l *testLedger) used() int            { return int(l.Report()[0].UsedBytes) }

func count(day usage.Day, writer string, bytes int64) usage.Count {
	return usage.Count{Key: usage.Key{Subject: shop, Day: day, Writer: writer}, Bytes: bytes}
}

func TestLedger_WarnsRefusesAndStartsAgain(t *testing.T) {
	t.Parallel()
	l := newTestLedger(Options{}, daily)
	l.spend(799)
	require.Equal(t, v1.BudgetOK, l.Report()[0].State)
	l.spend(1)
	require.Equal(t, v1.BudgetWarning, l.Report()[0].State)
	l.spend(199)
	require.Nil(t, l.Refusal(shop))

	l.spend(1)
	refusal := l.Refusal(shop)
	require.NotNil(t, refusal, "although no time has passed")
	require.Equal(t, v1.RuleBudget, refusal.Rule)
	require.Equal(t, "the budget of 1kB a day for token shop is spent until 2026-12-30 00:00 UTC; "+
		"wait, or raise it in gateway.budgets", refusal.Details)
	require.Nil(t, l.Refusal(aws))

	l.pass(12*time.Hour - time.Second)
	require.NotNil(t, l.Refusal(shop))
	l.pass(time.Second)
	require.Nil(t, l.Refusal(shop))
	require.Zero(t, l.used())
	for _, line := range []string{"80% or more", "is spent", "has room again"} {
		require.Equal(t, 1, strings.Count(l.log.String(), line), line)
	}
}

func TestLedger_EntersBytesOnTheDayThatTheyPassed(t *testing.T) {
	t.Parallel()
	l := newTestLedger(Options{Writer: "a"}, daily)
	l.spend(5)
	l.pass(day)
	l.spend(7)
	l.pass(day)
	record, _ := l.Record()
	require.Equal(t, usage.Record{count(today, "a", 5), count("2026-12-30", "a", 7)}, record)
}

func TestLedger_NamesTheSpentBudgetThatLastsLonger(t *testing.T) {
	t.Parallel()
	monthly := Budget{shop, 1500, PerMonth, 15}
	l := newTestLedger(Options{}, monthly, daily)
	l.spend(1000)
	require.Contains(t, l.Refusal(shop).Details, "a day")
	l.spend(500)
	require.Contains(t, l.Report()[0].State, "spent")
	require.Contains(t, l.Refusal(shop).Details, "until 2027-01-15")
}

func TestLedger_KeepsTheCountThroughEdits(t *testing.T) {
	t.Parallel()
	l := newTestLedger(Options{}, daily)
	l.spend(1000)
	l.SetBudgets([]Budget{{shop, 2000, PerDay, 0}})
	require.Nil(t, l.Refusal(shop))
	l.pass(day)
	l.spend(10)
	l.SetBudgets(nil)
	require.False(t, l.HasBudgets())
	l.SetBudgets([]Budget{{shop, 2000, PerMonth, 1}})
	require.Equal(t, 1010, l.used())
}

func TestLedger_LosesNoBytesToConcurrentReviews(t *testing.T) {
	t.Parallel()
	l := newTestLedger(Options{}, daily)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 500 {
				l.spend(1)
				_ = l.Refusal(shop)
				l.SetBudgets([]Budget{daily})
			}
		})
	}
	wg.Wait()
	require.Equal(t, 2000, l.used())
}

func TestLedger_KeepsTheBytesOfACountThatAReviewOvertakes(t *testing.T) {
	t.Parallel()
	l := newTestLedger(Options{}, daily)
	l.opts.Now = func() time.Time { // Count reads the clock after it has taken the latest review
		l.opts.Now = func() time.Time { return l.now }
		l.Report()
		return l.now
	}
	l.spend(7)
	require.Equal(t, 7, l.used())
}

func TestLedger_AllocatesNothingWhileTrafficMayPass(t *testing.T) {
	for _, l := range []*testLedger{newTestLedger(Options{InTemporal: true}), newTestLedger(Options{}, daily)} {
		require.Zero(t, testing.AllocsPerRun(100, func() {
			l.AwaitKnown(t.Context())
			l.spend(1)
			require.Nil(t, l.Refusal(shop))
		}))
	}
}

func TestLedger_OpensNoPeriodWhenTheClockJumpsBack(t *testing.T) {
	t.Parallel()
	for _, jump := range []time.Duration{13 * time.Hour, 40 * day, 50 * 365 * day} {
		l := newTestLedger(Options{}, daily)
		l.spend(1000)
		l.pass(-jump)
		require.NotNil(t, l.Refusal(shop), jump)
		l.pass(jump)
		require.NotNil(t, l.Refusal(shop), jump)
	}
}

func TestLedger_RecoversFromAClockThatWasAhead(t *testing.T) {
	t.Parallel()
	l := newTestLedger(Options{}, daily)
	l.spend(300)
	l.pass(1000 * day)
	l.spend(1000)
	l.pass(-1000 * day)
	require.Equal(t, 1300, l.used())
	l.pass(day)
	require.Zero(t, l.used())
}

func TestMerge_CountsEachByteOnceAndIgnoresInvalidCounts(t *testing.T) {
	t.Parallel()
	l := newTestLedger(Options{Writer: "a"}, daily)
	l.spend(1)
	both := count(today, "c", 5)
	both.Provider = "aws"
	for range 2 {
		l.Merge(usage.Record{
			count(today, "b", 20), count(today, "b", 10), both,
			count(today, "c", -5), count(today, "c", math.MaxInt64), count(today, "", 5), count("soon", "c", 5),
			count("2026-12-32", "c", 5), count("2030-01-01", "c", 5), count(today, strings.Repeat("c", 300), 5),
		})
	}
	record, _ := l.Record()
	require.Equal(t, usage.Record{count(today, "a", 1), count(today, "b", 20)}, record)
	require.Equal(t, 21, l.used())
}

func TestMerge_DoesNotOverflow(t *testing.T) {
	t.Parallel()
	l := newTestLedger(Options{}, Budget{shop, 1000, PerMonth, 1})
	for i := range 10 {
		l.Merge(usage.Record{count(today, fmt.Sprint(i), maxSize), count("2026-12-28", fmt.Sprint(i), maxSize)})
	}
	require.Equal(t, math.MaxInt64, l.used())
}

func TestLedger_BoundsItsRecord(t *testing.T) {
	t.Parallel()
	l := newTestLedger(Options{Writer: "own"}, daily)
	for range 200 {
		l.pass(day)
		l.spend(1)
	}
	record, _ := l.Record()
	require.Len(t, record, keptDays+1)

	now := usage.DayOf(l.now)
	many := usage.Record{count(now, "large", 500)}
	for i := range maxCounts + 10 {
		many = append(many, count(now, fmt.Sprint(i), 2))
	}
	l.Merge(many)
	record, _ = l.Record()
	require.Len(t, record, maxCounts)
	require.Len(t, record.By("large"), 1)
	require.Len(t, record.By("own"), longestPeriodDays+1)
}

func TestLedger_RefusesUntilTemporalHasAnswered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newTestLedger(Options{InTemporal: true}, daily)
		await := func() (done chan struct{}) {
			done = make(chan struct{}, 1)
			go func() {
				l.AwaitKnown(t.Context())
				done <- struct{}{}
			}()
			synctest.Wait()
			return done
		}
		done := await()
		l.Merge(usage.Record{count(today, "b", 1)})
		synctest.Wait()
		require.Empty(t, done)
		require.Contains(t, l.Refusal(shop).Details, "is unknown")
		require.Nil(t, l.Refusal(aws))
		require.Empty(t, l.log.String(), "every start passes this state")
		require.True(t, l.Report()[0].Loading)

		l.SetTemporalError(errors.New("connection refused"))
		<-done
		require.Equal(t, v1.BudgetUnknown, l.Report()[0].State)
		require.False(t, l.Report()[0].Loading)
		require.Contains(t, l.Report()[0].Error, "connection refused; check that Temporal")

		l.SetTemporalError(nil)
		done = await()
		l.Complete(usage.Record{count(today, "c", 2)})
		<-done
		require.Nil(t, l.Refusal(shop))
		require.Equal(t, 3, l.used())
		require.Empty(t, l.Report()[0].Error)
	})
}

func TestLedger_ReportsAnOutageOfTemporalOnceTheUsageIsKnown(t *testing.T) {
	t.Parallel()
	l := newTestLedger(Options{InTemporal: true}, daily)
	l.Complete(nil)
	l.SetTemporalError(errors.New("connection refused"))
	require.Equal(t, v1.BudgetOK, l.Report()[0].State)
	require.Contains(t, l.Report()[0].Error, "connection refused")
}

func TestMetrics_FollowTheBudgets(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewPedanticRegistry()
	l := newTestLedger(Options{Metrics: registry}, daily)
	l.spend(900)
	l.SetUnmatched(map[usage.Subject]string{shop: "no such token"}, nil)
	families, err := registry.Gather()
	require.NoError(t, err)
	got := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			name := strings.TrimPrefix(family.GetName(), "egressfleet_gateway_budget_")
			for _, label := range m.GetLabel() {
				name += "/" + label.GetValue()
			}
			got[name] = m.GetGauge().GetValue()
		}
	}
	require.Equal(t, map[string]float64{
		"limit_bytes/day//shop": 1000, "used_bytes/day//shop": 900, "error/day//shop": 1,
		"state/day//ok/shop": 0, "state/day//warning/shop": 1, "state/day//spent/shop": 0, "state/day//unknown/shop": 0,
	}, got)
	l.SetBudgets(nil)
	require.Zero(t, testutil.CollectAndCount(collector{l.Ledger}))
}
