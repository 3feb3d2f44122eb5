package realserver

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/workflows/usagelog"
)

func usedToday(writer string, bytes int64) usage.Record {
	key := usage.Key{Subject: usage.Subject{Provider: "aws"}, Day: usage.DayOf(time.Now()), Writer: writer}
	return usage.Record{{Key: key, Bytes: bytes}}
}

func TestUsage_NeedsNoWorkerAndSurvivesContinueAsNew(t *testing.T) {
	fx := newFixture(t, fastTiming())
	c := fleet.New(fx.temporal, fx.name, fleet.WithTaskQueue(fx.queue))
	id := usagelog.WorkflowID(fx.name)
	read := func() usage.Record {
		record, err := c.Usage(t.Context())
		require.NoError(t, err)
		return record
	}
	runID := func() string {
		run, err := fx.temporal.DescribeWorkflow(t.Context(), id, "")
		require.NoError(t, err)
		return run.WorkflowExecution.RunID
	}
	require.Empty(t, read())

	var want usage.Record
	for i := range int64(60) {
		counts := usedToday("a", i+1)
		want = usage.Merge(want, counts)
		require.NoError(t, c.StoreUsage(t.Context(), counts))
	}
	require.Equal(t, want, read())

	first := runID()
	fx.startWorker()
	require.Eventually(t, func() bool { return runID() != first }, waitFor, tick)
	require.Equal(t, want, read())

	later := usedToday("b", 5)
	require.NoError(t, c.StoreUsage(t.Context(), later))
	want = usage.Merge(want, later)
	require.Eventually(t, func() bool { return len(read()) == len(want) }, waitFor, tick)

	require.NoError(t, fx.temporal.CancelWorkflow(t.Context(), id, ""))
	require.Error(t, fx.temporal.GetWorkflow(t.Context(), id, "").Get(t.Context(), nil))
	require.Equal(t, want, read(), "a closed run still has the record")
	fx.replay(id)
}

func TestUsage_FailsForARecordThatCannotBeDecoded(t *testing.T) {
	fx := newFixture(t, fastTiming())
	c := fleet.New(fx.temporal, fx.name, fleet.WithTaskQueue(fx.queue))
	id := usagelog.WorkflowID(fx.name)
	require.NoError(t, c.StoreUsage(t.Context(), usedToday("a", 1)))
	require.NoError(t, fx.temporal.SignalWorkflow(t.Context(), id, "", usagelog.SignalCounts, "not a record"))
	_, err := c.Usage(t.Context())
	require.ErrorContains(t, err, "cannot decode event")

	fx.terminate(id)
	require.NoError(t, c.StoreUsage(t.Context(), usedToday("a", 2)))
	_, err = c.Usage(t.Context())
	require.NoError(t, err, "terminating the workflow gets rid of the damage")
}

func TestUsage_EndsOnceItsCountsAreTooOld(t *testing.T) {
	fx := newFixture(t, fastTiming())
	id := usagelog.WorkflowID(fx.name)
	old := usedToday("a", 1)
	old[0].Day = usage.DayOf(time.Now().AddDate(0, -2, 0))
	options := client.StartWorkflowOptions{ID: id, TaskQueue: fx.queue}
	run, err := fx.temporal.ExecuteWorkflow(t.Context(), options, usagelog.WorkflowType, usagelog.Input{})
	require.NoError(t, err)
	for range 60 {
		require.NoError(t, fx.temporal.SignalWorkflow(t.Context(), id, "", usagelog.SignalCounts, old))
	}
	fx.startWorker()
	ctx, cancel := context.WithTimeout(t.Context(), waitFor)
	defer cancel()
	require.NoError(t, run.Get(ctx, nil))
}
