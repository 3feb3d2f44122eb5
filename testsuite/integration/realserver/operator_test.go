package realserver

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
	"github.com/egressfleet/egressfleet/workflows/feedback"
	"github.com/egressfleet/egressfleet/workflows/installation"
	"github.com/egressfleet/egressfleet/workflows/usagelog"
)

func (fx *fixture) terminate(id string) {
	fx.t.Helper()
	require.NoError(fx.t, fx.temporal.TerminateWorkflow(fx.t.Context(), id, "", "test"))
}

// banAndRead stores a ban, and returns the next answer of c to a caller with that revision.
func banAndRead(t *testing.T, c *fleet.Client, domain string, revision int64) (bans feedbackmsg.Snapshot) {
	t.Helper()
	require.NoError(t, c.SendFeedback(t.Context(), feedbackmsg.Batch{
		Policy: feedbackmsg.Policy{BanFor: time.Hour},
		Bans:   []feedbackmsg.Ban{{Domain: domain, Key: "192.0.2.1", At: time.Now()}},
	}))
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		var err error
		bans, err = c.Bans(t.Context(), revision)
		require.NoError(collect, err)
	}, waitFor, tick)
	require.Contains(t, bans.Bans, domain)
	return bans
}

func TestBans_CostNoQueryWhileUnchanged(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	var queries atomic.Int64
	counted := dialWithHook(t, "", nil, func(method string, _ any, call func() error) error {
		if strings.HasSuffix(method, "/QueryWorkflow") {
			queries.Add(1)
		}
		return call()
	})
	c := fleet.New(counted, fx.name, fleet.WithTaskQueue(fx.queue))
	first := banAndRead(t, c, "a.test", 0)
	clear(first.Bans["a.test"]) // the caller's copy

	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		before := queries.Load()
		for range 10 {
			bans, err := c.Bans(t.Context(), 0)
			require.NoError(collect, err)
			require.Len(collect, bans.Bans["a.test"], 1)
		}
		require.Equal(collect, before, queries.Load())
	}, waitFor, tick)
	require.Len(t, banAndRead(t, c, "b.test", first.Revision).Bans, 2)
}

func TestBans_ComeOnlyFromTheOpenRun(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	c := fleet.New(fx.temporal, fx.name, fleet.WithTaskQueue(fx.queue))
	id := feedback.WorkflowID(fx.name)
	first := banAndRead(t, c, "a.test", 0)

	fx.terminate(id)
	second := banAndRead(t, c, "b.test", first.Revision) // each workflow is at its first revision
	require.NotContains(t, second.Bans, "a.test")
	require.EqualValues(t, 1, second.Losses)

	require.NoError(t, fx.temporal.CancelWorkflow(t.Context(), id, ""))
	require.Error(t, fx.temporal.GetWorkflow(t.Context(), id, "").Get(t.Context(), nil))
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		cleared, err := c.Bans(t.Context(), 0)
		require.NoError(collect, err)
		require.Empty(collect, cleared.Bans)
		require.EqualValues(collect, 1, cleared.Losses)
	}, waitFor, tick)
}

func TestUsage_NewRunStartsWithTheCountsOfAClosedOne(t *testing.T) {
	fx := newFixture(t, fastTiming())
	c := fleet.New(fx.temporal, fx.name, fleet.WithTaskQueue(fx.queue))
	earlier := usedToday("a", 7)
	later := usedToday("b", 1)
	require.NoError(t, c.StoreUsage(t.Context(), earlier))
	fx.terminate(usagelog.WorkflowID(fx.name))
	require.NoError(t, c.StoreUsage(t.Context(), later))
	got, err := c.Usage(t.Context())
	require.NoError(t, err)
	require.Equal(t, usage.Merge(earlier, later), got)
}

func TestRecordKeeper_StartsEndedRecordsAgainAndOtherwiseWritesNothing(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.isolate()
	c := fleet.New(fx.temporal, fx.name, fleet.WithTaskQueue(fx.queue))
	var log strings.Builder
	keeper := fleet.NewRecordKeeper(c, slog.New(slog.NewTextHandler(&log, nil)))
	used := usedToday("a", 7)
	id := usagelog.WorkflowID(fx.name)
	require.NoError(t, c.EnsureInstallation(t.Context()))
	require.NoError(t, c.StoreUsage(t.Context(), used))
	require.NoError(t, keeper.Repair(t.Context()))
	require.Empty(t, log.String())

	fx.terminate(id)
	fx.terminate(installation.WorkflowID(fx.name))
	require.NoError(t, keeper.Repair(t.Context()))
	birth, err := c.InstallationTime(t.Context())
	require.NoError(t, err)
	require.NotZero(t, birth)

	fx.terminate(id) // which fails unless it is open again
	empty := client.StartWorkflowOptions{ID: id, TaskQueue: fx.queue}
	_, err = fx.temporal.ExecuteWorkflow(t.Context(), empty, usagelog.WorkflowType, usagelog.Input{})
	require.NoError(t, err)
	require.NoError(t, keeper.Repair(t.Context()))
	got, err := c.Usage(t.Context())
	require.NoError(t, err)
	require.Equal(t, used, got)
}

func TestPauses_NamesAPausedActivityUntilItsWorkflowEnds(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	activity := fx.describe().PendingActivities[0].ActivityId
	_, err := fx.temporal.WorkflowService().PauseActivity(t.Context(), &workflowservice.PauseActivityRequest{
		Namespace: client.DefaultNamespace, Execution: &common.WorkflowExecution{WorkflowId: fx.id()},
		Activity: &workflowservice.PauseActivityRequest_Id{Id: activity},
	})
	require.NoError(t, err)
	awaitPauses := func(want ...fleet.Pause) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			got, err := fleet.Pauses(t.Context(), fx.Client)
			require.NoError(c, err)
			require.Equal(c, want, got)
		}, waitFor, tick)
	}
	awaitPauses(fleet.Pause{WorkflowID: fx.id(), ActivityID: activity, ActivityType: "AwaitChange"})
	fx.deleteAndVerify()
	awaitPauses()
}
