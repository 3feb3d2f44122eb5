package fleetreplay

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"go.temporal.io/api/history/v1"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

// replay returns the reason why this build cannot continue a run, or nil. The reason quotes no payload.
func (o Options) replay(id string, events []*history.HistoryEvent) error {
	hasEnded := slices.ContainsFunc(events, recordsReturn) // as only an exported history can
	if !hasEnded {
		events = completedPart(events)
	}
	if len(events) == 0 {
		return nil // whichever worker takes the first task will run the workflow from its beginning
	}

	observer := new(runObserver)
	replayer, err := worker.NewWorkflowReplayerWithOptions(worker.WorkflowReplayerOptions{
		DataConverter:            o.Keys.DataConverter(),
		FailureConverter:         o.Keys.FailureConverter(),
		Interceptors:             []interceptor.WorkerInterceptor{observer},
		DisableDeadlockDetection: true, // its limit of one second would blame the code for a busy machine
	})
	if err != nil {
		return err
	}
	o.Register(replayer)

	quiet := log.NewStructuredLogger(slog.New(slog.DiscardHandler)) // the SDK logs its errors with their payloads
	err = replayer.ReplayWorkflowHistoryWithOptions(quiet, &history.History{Events: events},
		worker.ReplayWorkflowHistoryOptions{OriginalExecution: workflow.Execution{ID: id}})
	switch {
	case err == nil && hasEnded:
		return nil
	case err != nil && observer.hasReturned && !hasEnded:
		return fmt.Errorf("%s: %s", describeEnd(observer.result), withoutPayloads(err.Error()))
	case err != nil:
		return errors.New(withoutPayloads(err.Error()))
	case observer.hasReturned:
		return errors.New(describeEnd(observer.result))
	case !observer.hasStarted:
		return errors.New("this build would fail the open run, because it cannot decode the input")
	default:
		return nil
	}
}

// describeEnd says how the code has ended a run. It leaves out the error's text, which may quote a spec.
func describeEnd(result error) string {
	if result == nil {
		return "this build would complete the open run"
	}
	if workflow.IsContinueAsNewError(result) {
		return "this build would continue the open run as new"
	}
	if failure, ok := errors.AsType[*temporal.ApplicationError](result); ok && failure.Type() != "" {
		return "this build would fail the open run with " + failure.Type()
	}
	return "this build would fail the open run"
}

// runObserver notes how far the workflow's function gets in one replay.
type runObserver struct {
	interceptor.WorkerInterceptorBase

	hasStarted  bool // the SDK decodes the input first, and fails the run if it cannot
	hasReturned bool
	result      error
}

// InterceptWorkflow implements interceptor.WorkerInterceptor.
func (o *runObserver) InterceptWorkflow(
	_ workflow.Context, next interceptor.WorkflowInboundInterceptor,
) interceptor.WorkflowInboundInterceptor {
	run := &observedRun{observer: o}
	run.Next = next
	return run
}

type observedRun struct {
	interceptor.WorkflowInboundInterceptorBase

	observer *runObserver
}

// ExecuteWorkflow must not use defer. After the replay, the SDK ends a function that is still blocked with
// runtime.Goexit, which would look like a return.
func (r *observedRun) ExecuteWorkflow(ctx workflow.Context, in *interceptor.ExecuteWorkflowInput) (any, error) {
	r.observer.hasStarted = true
	value, err := r.Next.ExecuteWorkflow(ctx, in)
	r.observer.hasReturned = true
	r.observer.result = err
	return value, err
}
