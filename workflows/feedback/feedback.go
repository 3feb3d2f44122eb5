// Package feedback implements the entity workflow that stores client reports, one per
// installation. It tracks which domains ban which egress IPs, and holds or replaces proxies
// within a budget.
package feedback

import (
	"errors"
	"fmt"
	"time"

	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

// The workflow's change ID and its versions.
const (
	changeRun        = "run"
	versionFirst     = 2 // release 0.1.0
	versionFair      = 4 // equal shares for namespaces; the budgets of providers and Pools apply
	versionPoolHolds = 5 // and also to holds of its members; a lifted ban stops counting
	versionNewest    = versionPoolHolds
)

const (
	// evaluationInterval is the minimum time between evaluations.
	evaluationInterval = 30 * time.Second
	// maxRunAge makes a long-lived workflow pick up new code.
	maxRunAge = 24 * time.Hour

	capacityAttemptTimeout = 30 * time.Second
	capacityTotalTimeout   = 2 * time.Minute
	actAttemptTimeout      = 2 * time.Minute
	actTotalTimeout        = 5 * time.Minute
)

var acts *feedbackact.Activities // nil: only the method names are used

// Input carries the state across continue-as-new. It is empty for the first run.
type Input struct {
	State *State `json:"state,omitempty"`
}

type entity struct {
	state   State
	signals workflow.ReceiveChannel
	version workflow.Version
}

// Run processes reports until it is cancelled.
func Run(ctx workflow.Context, in Input) error {
	version := workflow.GetVersion(ctx, changeRun, versionFirst, versionNewest)
	if err := checkID(workflow.GetInfo(ctx).WorkflowExecution.ID); err != nil {
		return temporal.NewNonRetryableApplicationError(err.Error(), errInvalid, nil)
	}
	e := &entity{signals: workflow.GetSignalChannel(ctx, SignalReports), version: version}
	if in.State != nil {
		e.state = *in.State
	}
	e.state.pooledCases = version < versionFair
	e.state.unbudgetedHolds = version < versionPoolHolds
	e.state.liftsKeepCases = version < versionPoolHolds
	if err := workflow.SetQueryHandler(ctx, QueryBans, e.bans); err != nil {
		return err
	}
	for {
		if err := e.awaitWork(ctx); err != nil {
			return err
		}
		if shouldContinueAsNew(ctx) { // awaitWork has drained the signals
			return workflow.NewContinueAsNewError(ctx, WorkflowType, Input{State: &e.state})
		}
		e.evaluate(ctx)
	}
}

// bans handles QueryBans. It omits the bans if the caller's revision is current.
func (e *entity) bans(revision int64) (feedbackmsg.Snapshot, error) {
	s := feedbackmsg.Snapshot{Revision: e.state.Revision, Dropped: e.state.Dropped}
	if revision != s.Revision || revision == 0 {
		s.Bans = e.state.Bans
		s.Lifts = e.state.Lifts
	}
	return s, nil
}

// awaitWork blocks until an evaluation is due and has candidates, or the run should continue as
// new.
func (e *entity) awaitWork(ctx workflow.Context) error {
	left := e.state.NextEvaluation.Sub(workflow.Now(ctx))
	if left > 0 {
		options := workflow.AwaitOptions{
			Timeout: left, TimerOptions: workflow.TimerOptions{Summary: "wait before the next evaluation"},
		}
		continuing, err := workflow.AwaitWithOptions(ctx, options, func() bool {
			e.drainSignals(ctx)
			return shouldContinueAsNew(ctx)
		})
		if err != nil || continuing {
			return err
		}
	}
	return workflow.Await(ctx, func() bool {
		e.drainSignals(ctx)
		return shouldContinueAsNew(ctx) || len(e.state.candidates(workflow.Now(ctx))) > 0
	})
}

// drainSignals applies all pending batches without blocking. After a worker outage there can be
// thousands, and the SDK's deadlock detector allows one second, so it prunes only once.
func (e *entity) drainSignals(ctx workflow.Context) {
	now, received := workflow.Now(ctx), false
	for {
		var b feedbackmsg.Batch
		if !e.signals.ReceiveAsync(&b) {
			break
		}
		e.state.apply(now, b)
		received = true
	}
	if received {
		e.state.prune(now)
	}
}

func shouldContinueAsNew(ctx workflow.Context) bool {
	info := workflow.GetInfo(ctx)
	return info.GetContinueAsNewSuggested() || workflow.Now(ctx).Sub(info.WorkflowStartTime) > maxRunAge
}

// evaluate fetches the capacity, decides and acts. If the fetch fails, the next evaluation
// retries.
func (e *entity) evaluate(ctx workflow.Context) {
	now := workflow.Now(ctx)
	e.state.NextEvaluation = now.Add(evaluationInterval)
	candidates := e.state.candidates(now)
	if len(candidates) == 0 {
		return
	}

	in := feedbackact.CapacityInput{Leaving: e.state.recentlyActedOn(now)}
	for _, s := range candidates {
		in.Instances = append(in.Instances, s.ReportedInstance)
	}
	var capacity feedbackact.Capacity
	actCtx := activities.WithBackground(ctx, "count usable proxies", capacityAttemptTimeout, capacityTotalTimeout)
	if err := workflow.ExecuteActivity(actCtx, acts.LookAtPool, in).Get(ctx, &capacity); err != nil {
		workflow.GetLogger(ctx).Warn("failed to count usable proxies; will retry", "error", err)
		return
	}

	if e.version < versionFair {
		capacity.Slots = nil // a released worker must be able to replay this run
		capacity.Members = nil
	}

	e.state.Evaluations++
	decisions := e.state.decideAll(workflow.Now(ctx), candidates, capacity)
	if len(decisions) == 0 {
		return
	}
	e.act(ctx, decisions)
}

// act applies the decisions. They are already in the state, so they spend budget even if the
// activity's outcome is unknown.
func (e *entity) act(ctx workflow.Context, decisions []feedbackact.Decision) {
	in := feedbackact.ActInput{
		Decisions: decisions,
		Request:   fmt.Sprintf("feedback-%s-%d", workflow.GetInfo(ctx).FirstRunID, e.state.Evaluations),
	}
	actCtx := activities.WithBackground(ctx, fmt.Sprintf("apply %d decisions", len(decisions)),
		actAttemptTimeout, actTotalTimeout)
	var done feedbackact.ActResult
	err := workflow.ExecuteActivity(actCtx, acts.ActOnFeedback, in).Get(ctx, &done)
	if err != nil && !errors.Is(err, workflow.ErrCanceled) {
		workflow.GetLogger(ctx).Warn("failed to apply feedback decisions", "error", err)
	}
	workflow.SetCurrentDetails(ctx, e.markdown(decisions))
}

// markdown renders the latest decisions for the Temporal UI.
func (e *entity) markdown(decisions []feedbackact.Decision) string {
	text := fmt.Sprintf("Feedback: %d domains with bans, %d reported proxies. Latest decisions:\n",
		len(e.state.Bans), len(e.state.Reports))
	for _, v := range decisions {
		outcome := v.Reason
		if v.Refused != "" {
			outcome = "refused: " + v.Refused
		}
		text += fmt.Sprintf("\n- %s `%s`: %s", v.Action, v.Key(), plaintext.CodeSpan(outcome))
	}
	return text
}
