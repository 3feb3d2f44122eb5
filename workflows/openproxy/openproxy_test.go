package openproxy

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/mock"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"
	sdktest "go.temporal.io/sdk/testsuite"

	openproxyact "github.com/egressfleet/egressfleet/activities/openproxy"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
)

// testEnv runs the workflow with stubbed activities.
type testEnv struct {
	*sdktest.TestWorkflowEnvironment
	summary      openproxyact.Summary
	skippedPages atomic.Int32
}

func newTestEnv(t *testing.T, pages int) *testEnv {
	t.Helper()
	t.Parallel()
	env := &testEnv{TestWorkflowEnvironment: workflowenv.New()}
	env.SetStartWorkflowOptions(client.StartWorkflowOptions{TaskQueue: "q"})
	env.RegisterWorkflow(Run)
	env.RegisterActivity(acts)
	env.RegisterActivity(outside)
	plan := openproxyact.Plan{Targets: map[string]openproxyact.Target{"": {Address: "target.example:443"}}}
	for i := range pages {
		plan.Pages = append(plan.Pages, fmt.Append(nil, i))
	}
	env.OnActivity(acts.PlanOpenProxies, mock.Anything).Return(plan, nil)
	env.OnActivity(acts.NoteOpenProxies, mock.Anything, mock.Anything).Return(
		func(_ context.Context, n openproxyact.Summary) error { env.summary = n; return nil })
	env.OnActivity(acts.TellNoSecondProber, mock.Anything, mock.Anything).Return(
		func(context.Context, []byte) (openproxyact.BatchReport, error) {
			env.skippedPages.Add(1)
			return openproxyact.BatchReport{Probed: 1, Counts: map[string]openproxyact.Counts{"p": {Unknown: 1}}}, nil
		})
	return env
}

func (env *testEnv) stubBatch(fn func(context.Context, openproxyact.BatchInput) (openproxyact.BatchReport, error)) {
	env.OnActivity(outside.AskAsStranger, mock.Anything, mock.Anything).Return(fn)
}

func (env *testEnv) run(t *testing.T) (r Result, err error) {
	t.Helper()
	env.ExecuteWorkflow(Run, Input{})
	require.True(t, env.IsWorkflowCompleted())
	if err = env.GetWorkflowError(); err == nil {
		require.NoError(t, env.GetWorkflowResult(&r))
	}
	if failed, ok := errors.AsType[*temporal.ApplicationError](err); ok {
		require.NoError(t, failed.Details(&r))
	}
	return r, err
}

func TestRun_ChecksAllPagesWithLimitedConcurrency(t *testing.T) {
	env := newTestEnv(t, 2*maxInFlight+1)
	var active, peak, calls atomic.Int32
	env.stubBatch(func(ctx context.Context, in openproxyact.BatchInput) (openproxyact.BatchReport, error) {
		calls.Add(1)
		for n := active.Add(1); ; {
			if old := peak.Load(); old >= n || peak.CompareAndSwap(old, n) {
				break
			}
		}
		defer active.Add(-1)
		if got := activity.GetInfo(ctx).TaskQueue; got != "q-outside" {
			return openproxyact.BatchReport{}, temporal.NewNonRetryableApplicationError("on queue "+got, "test", nil)
		}
		return openproxyact.BatchReport{
			Probed: 2, Counts: map[string]openproxyact.Counts{"p": {Open: 1, Closed: 1}}, Open: []string{string(in.Cursor)},
		}, nil
	})
	r, err := env.run(t)
	require.NoError(t, err)
	require.Empty(t, r.Faults)
	require.EqualValues(t, 2*maxInFlight+1, calls.Load())
	require.LessOrEqual(t, peak.Load(), int32(maxInFlight))
	require.Equal(t, map[string]openproxyact.Counts{"p": {Open: 2*maxInFlight + 1, Closed: 2*maxInFlight + 1}}, r.Counts)
	require.Len(t, r.Open, 2*maxInFlight+1)
	require.Equal(t, openproxyact.Summary{Counts: r.Counts, Complete: true}, env.summary)
	require.Zero(t, env.skippedPages.Load())
	require.Contains(t, r.Markdown(), "| p | 9 | 9 | 0 |")
	require.Contains(t, r.Markdown(), "- **open**: 8")
}

func TestRun_WaitsForMissingProberOnce(t *testing.T) {
	env := newTestEnv(t, 3*maxInFlight)
	env.stubBatch(func(context.Context, openproxyact.BatchInput) (openproxyact.BatchReport, error) {
		return openproxyact.BatchReport{}, temporal.NewTimeoutError(enums.TIMEOUT_TYPE_SCHEDULE_TO_START, nil)
	})
	r, err := env.run(t)
	failed, ok := errors.AsType[*temporal.ApplicationError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, ErrNoSecondProber, failed.Type())
	require.True(t, failed.NonRetryable())
	require.ErrorContains(t, err, "role outside")
	require.True(t, r.NoSecondProber)
	require.EqualValues(t, 3*maxInFlight, env.skippedPages.Load())
	require.Equal(t, 3*maxInFlight, r.Probed)
	require.False(t, env.summary.Complete)
	require.Contains(t, r.Markdown(), "No second prober")
	env.AssertNumberOfCalls(t, "AskAsStranger", maxInFlight)
}

func TestRun_FailedPageIsNotAMissingProber(t *testing.T) {
	env := newTestEnv(t, 2)
	env.stubBatch(func(_ context.Context, in openproxyact.BatchInput) (openproxyact.BatchReport, error) {
		if string(in.Cursor) == "0" {
			return openproxyact.BatchReport{}, temporal.NewNonRetryableApplicationError("unavailable", "test", nil)
		}
		return openproxyact.BatchReport{Probed: 1, Counts: map[string]openproxyact.Counts{"p": {Closed: 1}}}, nil
	})
	r, err := env.run(t)
	require.NoError(t, err)
	require.Len(t, r.Faults, 1)
	require.Equal(t, 1, r.Probed)
	require.Zero(t, env.skippedPages.Load())
	require.False(t, env.summary.Complete, "the check is partial")
	require.Contains(t, r.Markdown(), "- a page failed: ")
}

func TestResult_TruncatesLists(t *testing.T) {
	t.Parallel()
	r := Result{Counts: map[string]openproxyact.Counts{}}
	for range 3 {
		r.add(openproxyact.BatchReport{
			Open:    make([]string, openproxyact.BatchSize),
			Changed: make([]openproxyact.Change, openproxyact.BatchSize),
		})
	}
	r.Changed[0] = openproxyact.Change{Proxy: "default/a", Status: v1.ConditionTrue, Reason: v1.ReasonOpenProxy}
	r.truncate()
	require.Len(t, r.Open, maxListed)
	require.Len(t, r.Changed, maxListed)
	require.Equal(t, 2*(3*openproxyact.BatchSize-maxListed), r.Unlisted)
	require.Contains(t, r.Markdown(), "- changed: default/a is **OpenProxy**")
}

func TestTimeouts_FitWithinRun(t *testing.T) {
	t.Parallel()
	require.Less(t, Within, Interval, "a run does not overlap the next one")
	require.Less(t, planTimeout+defaultStartTimeout+batchTotalTimeout+batchTimeout+planTimeout, Within)
	require.Greater(t, batchTimeout*4/5, 2*20*time.Second, "twice the time for two tunnels")
}
