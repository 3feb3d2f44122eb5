package apirole

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"go.temporal.io/api/enums/v1"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
)

const stallPollInterval = 20 * time.Second

// stallWatch reports the workflows that have stalled in one way. Nothing else would show them: a Pool or a proxy that
// does not run keeps its last status for ever.
type stallWatch struct {
	subject string // for the log
	find    func(context.Context) ([]v1.FleetProblem, error)
	log     *slog.Logger

	wasFailing bool // only poll uses it

	mu       sync.Mutex
	problems []v1.FleetProblem
}

// watchPauses reports what an operator has paused in Temporal.
func watchPauses(c *fleet.Client, log *slog.Logger) *stallWatch {
	find := func(ctx context.Context) (problems []v1.FleetProblem, _ error) {
		pauses, err := fleet.Pauses(ctx, c)
		for _, p := range pauses {
			problems = append(problems, status.Paused(p.WorkflowID, p.ActivityID, p.ActivityType))
		}
		return problems, err
	}
	return &stallWatch{subject: "paused workflows", find: find, log: log}
}

// watchTasks reports the workflows whose tasks keep failing.
func watchTasks(finder *fleet.TaskFinder, log *slog.Logger) *stallWatch {
	find := func(ctx context.Context) (problems []v1.FleetProblem, _ error) {
		tasks, err := finder.Find(ctx)
		byFault := map[status.TaskFault][]string{}
		for _, task := range tasks {
			fault := faultOf(task.Cause)
			byFault[fault] = append(byFault[fault], task.WorkflowID)
		}
		for _, fault := range slices.Sorted(maps.Keys(byFault)) {
			problems = append(problems, status.FailingTasks(fault, byFault[fault]))
		}
		return problems, err
	}
	return &stallWatch{subject: "failing workflows", find: find, log: log}
}

func faultOf(cause enums.WorkflowTaskFailedCause) status.TaskFault {
	switch cause {
	case enums.WORKFLOW_TASK_FAILED_CAUSE_BAD_SEARCH_ATTRIBUTES:
		return status.NoSearchAttribute
	case enums.WORKFLOW_TASK_FAILED_CAUSE_NON_DETERMINISTIC_ERROR:
		return status.Nondeterminism
	default:
		return status.OtherTaskFault
	}
}

func (w *stallWatch) run(ctx context.Context) {
	w.poll(ctx)
	timing.Every(ctx, stallPollInterval, func() { w.poll(ctx) })
}

// poll keeps the known problems after an error. The status says by itself that Temporal is down, but a server may
// refuse only this query, so the first of each series of failures is logged.
func (w *stallWatch) poll(ctx context.Context) {
	pollCtx, cancel := context.WithTimeout(ctx, stallPollInterval)
	defer cancel()
	problems, err := w.find(pollCtx)
	isFailing := err != nil && ctx.Err() == nil
	if isFailing && !w.wasFailing {
		w.log.Warn("cannot list the "+w.subject+", so the status may omit them", slog.String("error", err.Error()))
	}
	w.wasFailing = isFailing
	if err != nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.problems = problems
}

// Problems implements problems.Source.
func (w *stallWatch) Problems() []v1.FleetProblem {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.problems)
}
