package usagesync_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/usagesync"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

var (
	shop    = usage.Subject{Token: "shop"}
	budgets = []budget.Budget{{Subject: shop, Bytes: 1000, Per: budget.PerMonth, ResetDay: 1}}
)

func used(writer string, bytes int64) usage.Record {
	return usage.Record{{Key: usage.Key{Subject: shop, Day: usage.DayOf(time.Now()), Writer: writer}, Bytes: bytes}}
}

type store struct {
	mu             sync.Mutex
	record         usage.Record
	err            error
	signalErr      error // of StoreUsage alone
	reads, signals int
}

func (s *store) Usage(context.Context) (usage.Record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	return s.record, s.err
}

func (s *store) StoreUsage(ctx context.Context, counts usage.Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := errors.Join(s.err, s.signalErr, ctx.Err()); err != nil {
		return err
	}
	s.signals++
	s.record = usage.Merge(s.record, counts)
	return nil
}

// fixture runs in a synctest bubble. Between two calls of pass, the test has the store to itself.
type fixture struct {
	*store
	t      *testing.T
	ledger *budget.Ledger
	logs   *output.Log
	stop   func()
}

func start(t *testing.T, s *store) *fixture {
	t.Helper()
	logs := new(output.Log)
	log := slog.New(slog.NewTextHandler(logs, nil))
	ledger := budget.NewLedger(budget.Options{Writer: "self", InTemporal: true, Logger: log})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { usagesync.Run(ctx, s, ledger, log) })
	f := &fixture{store: s, t: t, ledger: ledger, logs: logs}
	f.stop = func() {
		f.mu.Unlock()
		cancel()
		running.Wait()
		f.mu.Lock()
	}
	synctest.Wait()
	f.mu.Lock()
	t.Cleanup(f.stop)
	return f
}

func (f *fixture) pass(d time.Duration) {
	f.mu.Unlock()
	defer f.mu.Lock()
	require.NoError(f.t, sleep.For(f.t.Context(), d))
	synctest.Wait()
}

func (f *fixture) setBudget() {
	f.ledger.SetBudgets(budgets)
	f.pass(time.Second)
}

func (f *fixture) report() v1.Budget { return f.ledger.Report()[0] }

func TestRun_ReadsOnceWithoutBudgetsSoThatANewOneIsKnown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := start(t, &store{record: used("earlier", 1000)})
		f.pass(time.Hour)
		require.Equal(t, 1, f.reads)
		require.Zero(t, f.signals)
		f.ledger.SetBudgets(budgets)
		require.Equal(t, v1.BudgetSpent, f.report().State)
	})
}

func TestRun_SignalsOnceAMinuteAndOnlyOnChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := start(t, &store{})
		f.setBudget()
		for second := range int64(600) {
			f.ledger.Merge(used("peer", second+1))
			f.pass(time.Second)
		}
		require.Equal(t, 10, f.signals)
		f.pass(time.Hour)
		require.Equal(t, 11, f.signals)
		require.Equal(t, used("peer", 600), f.record)
	})
}

func TestRun_LearnsOfOtherGatewaysWithinAMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := start(t, &store{})
		f.setBudget()
		f.record = used("other", 900)
		f.pass(time.Minute)
		require.EqualValues(t, 900, f.report().UsedBytes)
		require.Zero(t, f.signals)
	})
}

func TestRun_StoresTheLastCountsAtShutdown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := start(t, &store{})
		f.setBudget()
		f.ledger.Merge(used("peer", 1))
		f.pass(time.Second)
		f.ledger.Merge(used("peer", 2))
		f.stop()
		require.Equal(t, used("peer", 2), f.record)
	})
}

func TestRun_RestoresARecordThatTemporalHasLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := start(t, &store{record: used("earlier", 500)})
		f.setBudget()
		f.record = nil
		f.pass(time.Minute)
		require.Equal(t, used("earlier", 500), f.record)
	})
}

func TestRun_NeverReadsAnOutageAsZero(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := start(t, &store{record: used("earlier", 500), err: errors.New("Temporal is down")})
		f.setBudget()
		require.NotNil(t, f.ledger.Refusal(shop))
		require.NotContains(t, f.report().Error, "Temporal is down", "every call fails while a process starts")
		f.pass(time.Minute)
		require.Equal(t, v1.BudgetUnknown, f.report().State)
		require.Contains(t, f.report().Error, "Temporal is down")

		f.err = nil
		f.pass(time.Second)
		require.Nil(t, f.ledger.Refusal(shop))
		require.Empty(t, f.report().Error)
		require.EqualValues(t, 500, f.report().UsedBytes)
	})
}

func TestRun_StoresNothingWhileTheUsageIsIncomplete(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := start(t, &store{err: errors.New("Temporal is down")})
		f.setBudget()
		f.ledger.Merge(used("peer", 7))
		f.err = nil
		f.stop()
		require.Empty(t, f.record)
	})
}

func TestRun_KeepsServingAndCatchesUpAfterAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := start(t, &store{})
		f.setBudget()
		f.err = errors.New("Temporal is down")
		f.ledger.Merge(used("peer", 7))
		f.pass(time.Hour)
		require.Nil(t, f.ledger.Refusal(shop))
		f.err = nil
		f.pass(time.Second)
		require.Equal(t, used("peer", 7), f.record)
	})
}

func TestRun_ReportsAFailingSignalThoughReadsSucceed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := start(t, &store{signalErr: errors.New("signals are not permitted")})
		f.setBudget()
		f.ledger.Merge(used("peer", 7))
		f.pass(time.Minute)
		require.Contains(t, f.report().Error, "signals are not permitted")

		f.signalErr = nil
		f.pass(time.Second)
		require.Empty(t, f.report().Error)
	})
}

func TestRun_RestoresARecordThatIsLostJustBeforeShutdown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := start(t, &store{record: used("earlier", 500)})
		f.setBudget()
		f.record = nil
		f.stop()
		require.Equal(t, used("earlier", 500), f.record)
	})
}

func TestRun_LogsEachOutageAndItsEndOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := start(t, &store{})
		f.setBudget()
		for outages := 1; outages <= 2; outages++ {
			f.err = errors.New("Temporal is down")
			f.pass(time.Minute)
			require.Equal(t, outages, strings.Count(f.logs.String(), "cannot read or store the usage"))
			f.err = nil
			f.pass(time.Minute)
			require.Equal(t, outages, strings.Count(f.logs.String(), "is stored in Temporal again"))
		}
	})
}
