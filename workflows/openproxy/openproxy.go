// Package openproxy implements the workflow that checks whether proxies accept unauthorised
// clients. The probes run on the second prober, a worker outside the clients' network.
package openproxy

import (
	"errors"
	"slices"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	openproxyact "github.com/egressfleet/egressfleet/activities/openproxy"
	"github.com/egressfleet/egressfleet/activities/providererr"
)

// Names stored in Temporal, which must not change.
const (
	WorkflowType = "OpenProxyCheck"
	// Schedule is the schedule's ID and the prefix of its workflow IDs. The second prober
	// creates the schedule when it first starts.
	Schedule = "open-proxy-check"
	// ErrNoSecondProber is the error type of a run that no second prober picked up. Its details
	// hold the Result.
	ErrNoSecondProber = "NoSecondProber"

	queueSuffix = "-outside"
)

// QueueOf returns the second prober's task queue, given that of the workers.
func QueueOf(queue string) string { return queue + queueSuffix }

const (
	// Interval is the default time between runs. Scanners find an open proxy within hours.
	Interval = 10 * time.Minute
	// Within is the timeout of one run.
	Within = 9 * time.Minute

	planTimeout       = time.Minute
	batchTimeout      = time.Minute     // two tunnels of at most 10 s each, and the signals
	batchTotalTimeout = 3 * time.Minute // including retries, excluding the wait for a prober
	// defaultStartTimeout is long enough for the second prober to restart.
	defaultStartTimeout = time.Minute
	// maxInFlight limits concurrent pages, so that queueing is not mistaken for a missing
	// prober.
	maxInFlight = 4
	// maxListed limits each list in a Result.
	maxListed = 200
)

// Input is the workflow's input.
type Input struct {
	// StartTimeout is how long to wait for a second prober. It defaults to one minute.
	StartTimeout time.Duration `json:"patience,omitempty"`
}

var (
	acts    *openproxyact.Activities // nil: only the method names are used
	outside *openproxyact.Outside
)

// Run checks every running proxy once. It fails if no second prober is running.
func Run(ctx workflow.Context, in Input) (Result, error) {
	var plan openproxyact.Plan
	planCtx := activities.WithBackground(ctx, "plan batches", planTimeout, planTimeout)
	if err := workflow.ExecuteActivity(planCtx, acts.PlanOpenProxies).Get(ctx, &plan); err != nil {
		return Result{}, err
	}
	if in.StartTimeout <= 0 {
		in.StartTimeout = defaultStartTimeout
	}
	r := Result{Counts: map[string]openproxyact.Counts{}}
	for pages := range slices.Chunk(plan.Pages, maxInFlight) {
		r.checkPages(ctx, in, plan.Targets, pages)
	}
	r.truncate()
	recordMetrics(ctx, r)
	workflow.SetCurrentDetails(ctx, r.Markdown())
	if r.NoSecondProber {
		return r, temporal.NewNonRetryableApplicationError(
			"no second prober picked up the check; start a worker with the role outside, or pause the schedule "+Schedule,
			ErrNoSecondProber, nil, r)
	}
	return r, nil
}

// checkPages checks pages concurrently. After one start timeout, it no longer waits for a
// prober.
func (r *Result) checkPages(ctx workflow.Context, in Input, targets map[string]openproxyact.Target, pages [][]byte) {
	if r.NoSecondProber {
		r.reportNoProber(ctx, pages)
		return
	}
	batches := make([]workflow.Future, len(pages))
	for i, cursor := range pages {
		batchCtx := activities.WithBackground(ctx, "check a batch from outside",
			batchTimeout, in.StartTimeout+batchTotalTimeout)
		batchCtx = workflow.WithTaskQueue(batchCtx, QueueOf(workflow.GetInfo(ctx).TaskQueueName))
		batchCtx = workflow.WithScheduleToStartTimeout(batchCtx, in.StartTimeout)
		page := openproxyact.BatchInput{Cursor: cursor, Targets: targets}
		batches[i] = workflow.ExecuteActivity(batchCtx, outside.AskAsStranger, page)
	}
	var unchecked [][]byte
	for i, f := range batches {
		if err := r.awaitBatch(ctx, f); isStartTimeout(err) {
			r.NoSecondProber = true
			unchecked = append(unchecked, pages[i])
		} else if err != nil {
			r.Faults = append(r.Faults, providererr.Decode(err))
		}
	}
	r.reportNoProber(ctx, unchecked)
}

// reportNoProber signals the proxies on pages that they could not be checked.
func (r *Result) reportNoProber(ctx workflow.Context, pages [][]byte) {
	futures := make([]workflow.Future, len(pages))
	for i, cursor := range pages {
		actCtx := activities.WithBackground(ctx, "report the missing second prober", batchTimeout, batchTimeout)
		futures[i] = workflow.ExecuteActivity(actCtx, acts.TellNoSecondProber, cursor)
	}
	for _, f := range futures {
		if err := r.awaitBatch(ctx, f); err != nil {
			r.Faults = append(r.Faults, providererr.Decode(err))
		}
	}
}

func (r *Result) awaitBatch(ctx workflow.Context, f workflow.Future) error {
	var report openproxyact.BatchReport
	if err := f.Get(ctx, &report); err != nil {
		return err
	}
	r.add(report)
	return nil
}

// isStartTimeout reports whether no worker picked up an activity in time.
func isStartTimeout(err error) bool {
	timeout, ok := errors.AsType[*temporal.TimeoutError](err)
	return ok && timeout.TimeoutType() == enums.TIMEOUT_TYPE_SCHEDULE_TO_START
}

// recordMetrics is best effort: an error does not fail the check.
func recordMetrics(ctx workflow.Context, r Result) {
	actCtx := activities.WithBackground(ctx, "record metrics", planTimeout, planTimeout)
	in := openproxyact.Summary{Counts: r.Counts, Complete: !r.NoSecondProber && len(r.Faults) == 0}
	if err := workflow.ExecuteActivity(actCtx, acts.NoteOpenProxies, in).Get(ctx, nil); err != nil {
		workflow.GetLogger(ctx).Warn("failed to record open-proxy metrics", "error", err)
	}
}
