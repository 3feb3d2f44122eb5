package pool

import (
	"cmp"
	"time"

	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/activities/members"
	"github.com/egressfleet/egressfleet/internal/planner"
)

const (
	// watchLease ends a quiet watch, so that the workflow can continue as new.
	watchLease = 12 * time.Hour
	// One attempt of a watch polls for steadyHold, which costs one action. While members change it
	// polls for busyHold, so that the loss of a worker is noticed sooner.
	steadyHold = 50 * time.Second
	busyHold   = 5 * time.Second
	// pollTimeout allows for a full listing of a large fleet.
	pollTimeout = 35 * time.Second
	// listingDelay is how long a new member may be missing from listings before it is looked up.
	listingDelay = 15 * time.Second

	changeTimeout = 10 * time.Minute // of one attempt
	// changeHeartbeat is how soon another worker repeats the change of one that has died.
	changeHeartbeat  = 10 * time.Second
	maxRetryInterval = 10 * time.Second
)

var acts *members.Activities // nil: only its method names are used

// watch waits for at most within until the members, bans or secrets change. It returns false if a
// message made the result obsolete, or if the activity failed.
func (e *entity) watch(ctx workflow.Context, within time.Duration) (seen members.WatchResult, ok bool) {
	e.handleSignals()
	if e.woken {
		e.woken, within = false, 0
	}

	in := e.watchInput(workflow.Now(ctx), within)
	ctx, cancel := workflow.WithCancel(workflow.WithActivityOptions(ctx, workflow.ActivityOptions{
		StartToCloseTimeout: in.Hold + pollTimeout, Summary: watchSummary(e.state.Status),
		Priority:    temporal.Priority{PriorityKey: activities.PriorityCreate},
		RetryPolicy: &temporal.RetryPolicy{BackoffCoefficient: 1, InitialInterval: 2 * time.Second},
	}))
	defer cancel()

	f := workflow.ExecuteActivity(ctx, acts.WatchMembers, in)
	e.await(ctx, func() bool {
		// A single poll must finish, or a run that is always due to continue as new would never plan.
		// But renew abandons it, because a new worker sends that in case the poll's worker has died.
		renewing := e.renew && e.version >= versionRecorded
		interruptible := within > 0 || renewing
		if f.IsReady() || e.woken {
			return true
		}
		return interruptible && e.shouldContinueAsNew(ctx)
	})

	if e.woken || !f.IsReady() {
		return seen, false
	}
	if err := f.Get(ctx, &seen); err != nil {
		workflow.GetLogger(ctx).Warn("failed to watch the members; will retry", "error", err)
		backOff(ctx)
		return seen, false
	}
	return seen, true
}

func (e *entity) watchInput(now time.Time, within time.Duration) members.WatchInput {
	s := &e.state
	in := members.WatchInput{
		Pool: e.ref(), Known: map[string]string{}, New: map[string]int64{},
		Refs: s.secretRefs(), Secrets: s.Secrets, Within: within, Hold: min(within, steadyHold),
		FallbackRefs: s.fallbackRefs(), FallbackSecrets: s.FallbackSecrets,
		CheckListing: e.version >= versionRecorded, ListingDown: s.ListingDown,
		WatchBans: e.version >= versionRecorded, BanDigest: s.Planner.Bans.Digest,
	}
	for _, m := range s.Planner.Members {
		in.Known[m.Name] = m.Digest()
		until := time.Unix(m.Created, 0).Add(listingDelay)
		if m.State == planner.Unobserved && !m.Leaving && now.Before(until) {
			in.New[m.Name] = until.Unix()
		}
		if m.Changing() && !m.DrainExtended { // which can last for an hour
			in.Hold = min(in.Hold, busyHold)
		}
	}
	return in
}

func (e *entity) ref() members.Ref { return members.Ref{Namespace: e.namespace, Name: e.name} }

// await blocks until done, and handles signals meanwhile.
func (e *entity) await(ctx workflow.Context, done func() bool) {
	_ = workflow.Await(ctx, func() bool {
		e.handleSignals()
		return done()
	})
}

// execute carries out a plan, with the first batch of deletes. The names of new members are
// already in the state, and Temporal repeats the activity until it succeeds.
func (e *entity) execute(ctx workflow.Context, plan planner.Plan) {
	if len(plan.Create)+len(plan.Apply) == 0 {
		return
	}
	spec := e.state.Spec
	if plan.Fallback {
		spec = *e.state.Fallback
	}
	in := e.takeDeletes()
	in.Template = spec.Template
	in.Entries = spec.Entries()
	in.Create = plan.Create
	in.Apply = plan.Apply
	for i, uid := range e.change(ctx, in, plan.CreateReason).UIDs {
		if m := e.state.Planner.Find(plan.Create[i].Name); m != nil {
			m.UID = uid
		}
	}
}

// sendDeletes tells the remaining members that the planner has marked. It needs no listing, so a
// Pool that is being deleted stops its instances even while Visibility is down.
func (e *entity) sendDeletes(ctx workflow.Context) {
	for in := e.takeDeletes(); len(in.Delete) > 0; in = e.takeDeletes() {
		e.change(ctx, in, "")
	}
}

// takeDeletes returns a batch of unsent deletes, and records them as sent.
func (e *entity) takeDeletes() members.ChangeInput {
	in := members.ChangeInput{Pool: e.ref()}
	d := e.state.Deletion
	if d != nil {
		in.Reason, in.Force, in.SkipCleanup = cmp.Or(d.Reason, "deleted"), d.Force, d.SkipCleanup
	}
	for i := range e.state.Planner.Members {
		m := &e.state.Planner.Members[i]
		m.Leaving = m.Leaving || d != nil
		// Without a UID the name was taken, and the next watch reports the member as gone.
		if m.Leaving && !m.DeleteSent && m.UID != "" && len(in.Delete) < planner.MaxBatch {
			m.DeleteSent = true
			extendable := d == nil && !m.Hurried
			in.Delete = append(in.Delete, members.Removal{Name: m.Name, UID: m.UID, Cause: m.Retire, Extendable: extendable})
		}
	}
	return in
}

func (e *entity) change(ctx workflow.Context, in members.ChangeInput, createReason string) (out members.ChangeResult) {
	ctx = activities.WithCall(ctx, activities.Call{
		Limits: activities.Limits{Attempt: changeTimeout}, Priority: activities.PriorityDelete,
		Summary: changeSummary(in, createReason),
	})
	ctx = workflow.WithHeartbeatTimeout(ctx, changeHeartbeat)
	for {
		f := workflow.ExecuteActivity(ctx, acts.ChangeMembers, in)
		e.await(ctx, f.IsReady)
		err := f.Get(ctx, &out)
		if err == nil {
			return out
		}
		workflow.GetLogger(ctx).Warn("failed to change the members; will retry", "error", err)
		backOff(ctx)
	}
}

func backOff(ctx workflow.Context) {
	options := workflow.TimerOptions{Summary: "back off after a failed activity"}
	_ = workflow.NewTimerWithOptions(ctx, maxRetryInterval, options).Get(ctx, nil)
}
