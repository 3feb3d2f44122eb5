package usagelog_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
	"github.com/egressfleet/egressfleet/workflows/usagelog"
)

func count(day usage.Day, bytes int64) usage.Count {
	return usage.Count{Key: usage.Key{Subject: usage.Subject{Provider: "aws"}, Day: day, Writer: "w"}, Bytes: bytes}
}

// run starts at noon on December 30, and sends a signal each minute. It returns the next run's record, if there is one.
func run(t *testing.T, first usage.Record, signals ...usage.Record) (next usage.Record, took time.Duration) {
	t.Helper()
	start := time.Date(2026, 12, 30, 12, 0, 0, 0, time.UTC)
	env := workflowenv.New()
	env.SetStartTime(start)
	for i, counts := range signals {
		env.RegisterDelayedCallback(func() {
			env.SignalWorkflow(usagelog.SignalCounts, counts)
		}, time.Duration(i+1)*time.Minute)
	}
	env.ExecuteWorkflow(usagelog.Run, usagelog.Input{Record: first})
	took = env.Now().Sub(start)
	if env.GetWorkflowError() == nil {
		return nil, took
	}
	var continued *workflow.ContinueAsNewError
	require.ErrorAs(t, env.GetWorkflowError(), &continued)
	var in usagelog.Input
	require.NoError(t, converter.GetDefaultDataConverter().FromPayloads(continued.Input, &in))
	require.NotEmpty(t, in.Record)
	return in.Record, took
}

func TestRun_CarriesTheWholeMonthIntoTheNextRun(t *testing.T) {
	t.Parallel()
	first := usage.Record{count("2026-11-01", 1), count("2026-12-01", 2), count("2026-12-30", 3)}
	next, took := run(t, first, usage.Record{count("2026-12-30", 9)}, usage.Record{count("2026-12-30", 4)})
	require.Equal(t, usage.Record{count("2026-12-01", 2), count("2026-12-30", 9)}, next)
	require.Equal(t, 24*time.Hour, took)
}

func TestRun_KeepsItsHistoryShort(t *testing.T) {
	t.Parallel()
	var signals []usage.Record
	for i := range int64(60) {
		signals = append(signals, usage.Record{count("2026-12-30", i+1)})
	}
	next, took := run(t, nil, signals...)
	require.Equal(t, usage.Record{count("2026-12-30", 60)}, next)
	require.Equal(t, time.Hour, took)
}

func TestRun_CompletesWhenEveryCountHasExpired(t *testing.T) {
	t.Parallel()
	next, _ := run(t, usage.Record{count("2026-11-01", 1)})
	require.Nil(t, next)
}
