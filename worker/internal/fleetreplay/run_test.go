package fleetreplay

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/workflows/installation"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// thenEnd returns recordSecret, after which the run ends with the result of end.
func thenEnd(end func(workflow.Context) error) step {
	return func(ctx workflow.Context) (bool, error) {
		_, _ = recordSecret(ctx)
		return true, end(ctx)
	}
}

func extraTimer(ctx workflow.Context) (bool, error) {
	_, _ = recordSecret(ctx)
	return false, workflow.Sleep(ctx, time.Second)
}

// changedSteps are changes of recordSecret, by a part of the reason that each must get.
var changedSteps = map[string]step{
	"extra replay command for StartTimer": extraTimer,
	"missing replay command for WorkflowPropertiesModified": func(ctx workflow.Context) (bool, error) {
		workflow.GetVersion(ctx, "step", 1, 2)
		workflow.SideEffect(ctx, func(workflow.Context) any { return secret })
		return false, nil
	},
	"WorkflowPropertiesModified, replay command is StartTimer": func(ctx workflow.Context) (bool, error) {
		workflow.GetVersion(ctx, "step", 1, 2)
		workflow.SideEffect(ctx, func(workflow.Context) any { return secret })
		return false, workflow.Sleep(ctx, time.Second)
	},
	"extra replay command for ModifyWorkflowProperties": func(ctx workflow.Context) (bool, error) {
		_, _ = recordSecret(ctx)
		return false, workflow.UpsertMemo(ctx, map[string]any{"other": secret})
	},
	"too old to support version 2": func(ctx workflow.Context) (bool, error) {
		workflow.GetVersion(ctx, "step", 1, 1)
		return false, nil
	},
	`planted \u001b[2J`: func(ctx workflow.Context) (bool, error) {
		_, _ = recordSecret(ctx)
		panic("planted \x1b[2J")
	},
	"would complete the open run": thenEnd(func(workflow.Context) error { return nil }),
	"would continue the open run as new": thenEnd(func(ctx workflow.Context) error {
		return workflow.NewContinueAsNewError(ctx, sampleType, secret)
	}),
	"would fail the open run with InvalidInput": thenEnd(func(workflow.Context) error {
		return temporal.NewApplicationError(secret, "InvalidInput")
	}),
}

func TestRun_FindsAChangeInTheLastCompletedTask(t *testing.T) {
	t.Parallel()
	fx := newFixture(t, noKeys(t))
	fx.startWorker(recordSecret)
	fx.startSample("sample")
	fx.waitIdle(installation.WorkflowID("test"))
	fx.stopWorker()

	checkWhileHistoryEndsIn := func(last enums.EventType) {
		events := fx.history("sample")
		require.Equal(t, last, events[len(events)-1].GetEventType())
		out, err := run(t.Context(), fx.options(recordSecret))
		require.NoError(t, err, "after %s: %s", last, out)
		assert.Contains(t, out, "every open workflow replays: 1 Installation, 1 Sample\n")
		warns := strings.Contains(out, "warning: sample replays, but its next task has failed")
		assert.Equal(t, last == enums.EVENT_TYPE_WORKFLOW_TASK_FAILED, warns, "after %s: %s", last, out)

		for reason, changed := range changedSteps {
			out, err := run(t.Context(), fx.options(changed))
			assert.ErrorIs(t, err, ErrIncompatible, "after %s: %s", last, reason)
			assert.Contains(t, out, "\nsample does not replay: ")
			assert.Contains(t, out, reason)
			assert.NotContains(t, out, secret)
		}
	}
	checkWhileHistoryEndsIn(enums.EVENT_TYPE_WORKFLOW_PROPERTIES_MODIFIED)

	require.NoError(t, fx.temporal.CancelWorkflow(t.Context(), "sample", ""))
	checkWhileHistoryEndsIn(enums.EVENT_TYPE_WORKFLOW_TASK_SCHEDULED)

	token := fx.takeTask()
	checkWhileHistoryEndsIn(enums.EVENT_TYPE_WORKFLOW_TASK_STARTED)

	_, err := fx.temporal.WorkflowService().RespondWorkflowTaskFailed(t.Context(),
		&workflowservice.RespondWorkflowTaskFailedRequest{Namespace: client.DefaultNamespace, TaskToken: token})
	require.NoError(t, err)
	checkWhileHistoryEndsIn(enums.EVENT_TYPE_WORKFLOW_TASK_FAILED)

	const firstTask = 4
	_, err = fx.temporal.ResetWorkflowExecution(t.Context(), &workflowservice.ResetWorkflowExecutionRequest{
		Namespace: client.DefaultNamespace, WorkflowExecution: &common.WorkflowExecution{WorkflowId: "sample"},
		WorkflowTaskFinishEventId: firstTask, RequestId: "reset",
	})
	require.NoError(t, err)
	out, err := run(t.Context(), fx.options(recordSecret))
	require.NoError(t, err)
	require.NotContains(t, out, "warning", "a reset is recorded as a failed task")
}

func TestRun_ChecksOnlyTheInstallationsWorkflows(t *testing.T) {
	t.Parallel()
	fx := newFixture(t, noKeys(t))
	other := worker.New(fx.temporal, "other", worker.Options{DeadlockDetectionTimeout: time.Minute})
	other.RegisterWorkflowWithOptions(func(ctx workflow.Context, _ string) error {
		return workflow.Await(ctx, func() bool { return false })
	}, workflow.RegisterOptions{Name: sampleType})
	require.NoError(t, other.Start())
	defer other.Stop()
	fx.start("foreign", sampleType, "other")
	fx.waitIdle("foreign")
	fx.start("unstarted", sampleType, proxy.TaskQueue)

	out, err := run(t.Context(), fx.options(recordSecret))
	require.NoError(t, err)
	require.Equal(t, "checked 0 of 2 open workflows\nevery open workflow replays: 1 Installation, 1 Sample\n", out)

	o := fx.options(recordSecret)
	o.Installation = "prod"
	_, err = run(t.Context(), o)
	requireCouldNotTell(t, err, `belongs to installation "test"`)

	terminate := func(id string, left int) {
		require.NoError(t, fx.temporal.TerminateWorkflow(t.Context(), id, "", "test"))
		fleettest.Eventually(t, func() bool {
			ids, err := listOpen(t.Context(), fx.temporal)
			return err == nil && len(ids) == left
		})
	}
	fx.start("typo", "Smaple", proxy.TaskQueue)
	out, err = run(t.Context(), fx.options(recordSecret))
	requireCouldNotTell(t, err, "could not check 1 of 3 open workflows")
	require.Contains(t, out, `typo was not checked: no worker has run it, and this build has no workflow type "Smaple"`)
	terminate("typo", 2)

	terminate(installation.WorkflowID("test"), 1)
	out, err = run(t.Context(), fx.options(recordSecret))
	require.NoError(t, err)
	require.Contains(t, out, "warning: the workflow installation/test is not open")

	terminate("unstarted", 0)
	_, err = run(t.Context(), fx.options(recordSecret))
	require.ErrorIs(t, err, errNoWorkflow)
}

func TestRun_DoesNotBlameTheBuildForAKey(t *testing.T) {
	t.Parallel()
	fx := newFixture(t, oneKey(t, "first", "a"))
	fx.startWorker(recordSecret)
	fx.startSample("sample")
	out, err := run(t.Context(), fx.options(recordSecret))
	require.NoError(t, err, out)

	for reason, keys := range map[string]*codec.Ring{
		`key "first", which this process does not have`: noKeys(t),
		`key "first" cannot be decrypted`:               oneKey(t, "first", "b"),
	} {
		o := fx.options(recordSecret)
		o.Keys = keys
		out, err := run(t.Context(), o)
		requireCouldNotTell(t, err, "could not check")
		require.Regexp(t, "\nsample was not checked: .*"+reason, out)
	}

	// The workflow never reads this signal, so its replay alone would pass.
	fx.keys = oneKey(t, "second", "b")
	require.NoError(t, fx.dial().SignalWorkflow(t.Context(), "sample", "", "unread", secret))
	o := fx.options(recordSecret)
	o.Keys = oneKey(t, "first", "a")
	out, err = run(t.Context(), o)
	requireCouldNotTell(t, err, "could not check 1 of 2 open workflows")
	require.Contains(t, out, `key "second"`)
}

func TestRun_WhileTheFleetOrTemporalChanges(t *testing.T) {
	t.Parallel()
	fx := newFixture(t, noKeys(t))
	fx.startWorker(recordSecret)
	fx.startSample("a")
	fx.startSample("b")
	failReadOfA := func(code codes.Code) client.Client {
		return fx.dialWithHook(func(id string) error {
			if id == "a" {
				return status.Error(code, "planted")
			}
			return nil
		})
	}

	t.Run("a history is denied", func(t *testing.T) {
		o := fx.options(recordSecret)
		o.Temporal = failReadOfA(codes.PermissionDenied)
		_, err := run(t.Context(), o)
		requireCouldNotTell(t, err, "could not check 1 of 3 open workflows")

		o.Register = buildWith(extraTimer)
		out, err := run(t.Context(), o)
		require.ErrorIs(t, err, ErrIncompatible)
		require.ErrorContains(t, err, "could not check 1 of 3 open workflows")
		require.Contains(t, out, "\na was not checked: planted\n")
		require.Contains(t, out, "\nb does not replay: ")
	})

	t.Run("Temporal stops answering", func(t *testing.T) {
		o := fx.options(recordSecret)
		o.Temporal = failReadOfA(codes.DeadlineExceeded)
		_, err := run(t.Context(), o)
		requireCouldNotTell(t, err, "temporal has stopped answering")
	})

	t.Run("an interrupt ends a replay that hangs", func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		_, err := run(ctx, fx.options(func(workflow.Context) (bool, error) {
			interrupt()
			<-t.Context().Done()
			return true, errors.New("too late")
		}))
		require.ErrorIs(t, err, errInterrupted)
		require.NotErrorIs(t, err, ErrIncompatible)

		_, err = run(ctx, fx.options(recordSecret))
		require.ErrorIs(t, err, errInterrupted, "before the listing")
	})

	t.Run("workflows close after the listing", func(t *testing.T) {
		o := fx.options(extraTimer)
		o.Temporal = fx.dialWithHook(func(id string) error {
			switch id {
			case "a":
				return fx.temporal.TerminateWorkflow(t.Context(), id, "", "test")
			case "b":
				return status.Error(codes.NotFound, "its history has been deleted")
			default:
				return nil
			}
		})
		out, err := run(t.Context(), o)
		require.NoError(t, err)
		require.Contains(t, out, "every open workflow replays: 1 Installation\n")
	})
}

func TestRun_ReplaysTheSuccessorOfAListedRun(t *testing.T) {
	t.Parallel()
	fx := newFixture(t, noKeys(t))
	renew := func(ctx workflow.Context) (bool, error) {
		return true, workflow.NewContinueAsNewError(ctx, sampleType, secret)
	}
	fx.startWorker(renew)
	fx.start("sample", sampleType, proxy.TaskQueue)

	o := fx.options(doNothing)
	o.Temporal = fx.dialWithHook(func(id string) error {
		if id != "sample" {
			return nil
		}
		listed := fx.temporal.GetWorkflow(t.Context(), id, "")
		listedRun := listed.GetRunID()
		assert.NoError(t, fx.temporal.SignalWorkflow(t.Context(), id, listedRun, signalStep, nil))
		err := listed.GetWithOptions(t.Context(), nil, client.WorkflowRunGetOptions{DisableFollowingRuns: true})
		assert.True(t, workflow.IsContinueAsNewError(err), err)
		return nil
	})
	out, err := run(t.Context(), o)
	require.NoError(t, err)
	require.Contains(t, out, "1 Sample")
}
