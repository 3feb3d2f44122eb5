package realserver

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	adoptionact "github.com/egressfleet/egressfleet/activities/adoption"
	gcact "github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/installation"
)

// faultyOwners is an ownership.Reader with fault injection.
type faultyOwners struct {
	*fleet.Client
	emptyList bool            // Visibility lists nothing
	openUIDs  map[string]bool // overrides Visibility if not nil
	limit     atomic.Int64    // lookups fail after this many UIDs; 0 means never
	count     atomic.Int64
	allowed   sync.Map // UIDs within the limit
}

func (o *faultyOwners) OpenUIDs(ctx context.Context) (map[string]bool, error) {
	if o.emptyList || o.openUIDs != nil {
		return o.openUIDs, nil
	}
	return o.Client.OpenUIDs(ctx)
}

func (o *faultyOwners) Owner(ctx context.Context, owner, uid string) (ownership.State, error) {
	if o.shouldFail(uid) {
		return ownership.State{}, errors.New("connection refused")
	}
	return fleetadapter.Ownership{Client: o.Client}.Owner(ctx, owner, uid)
}

func (o *faultyOwners) shouldFail(uid string) bool {
	limit := o.limit.Load()
	if _, known := o.allowed.Load(uid); known || limit == 0 {
		return false
	}
	if o.count.Add(1) > limit {
		return true
	}
	o.allowed.Store(uid, true)
	return false
}

// gcFixture has its own installation record, and registers the GC and adoption activities.
type gcFixture struct {
	*fixture
	owners *faultyOwners
}

func newGCFixture(t *testing.T) *gcFixture {
	t.Helper()
	fx := newFixture(t, fastTiming())
	fx.installation = fx.name
	fx.Client = fleet.New(fx.temporal, fx.name,
		fleet.WithTaskQueue(fx.queue), fleet.WithDataConverter(fx.keys.DataConverter()))
	fx.backend = fake.WithFaults(fake.New("fake", fake.WithInstallation(fx.name)))
	g := &gcFixture{fixture: fx, owners: &faultyOwners{Client: fx.Client}}
	fx.activities = g.sweepActivities()
	_, err := fx.temporal.ExecuteWorkflow(t.Context(), client.StartWorkflowOptions{
		ID: installation.WorkflowID(fx.name), TaskQueue: fx.queue,
	}, installation.WorkflowType)
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		_ = fx.temporal.TerminateWorkflow(ctx, installation.WorkflowID(fx.name), "", "end of the test")
	})
	return g
}

func (g *gcFixture) sweepActivities() []any {
	return []any{
		&gcact.Activities{
			Instances: g.instances(), Names: func() []string { return []string{"fake"} }, Owners: g.owners,
		},
		&adoptionact.Activities{Instances: g.instances(), Fleet: fleetadapter.Adoption{Client: g.Client}},
	}
}

// ageInstances makes every instance an hour old.
func (g *gcFixture) ageInstances() {
	for _, i := range g.backend.Instances() {
		g.backend.SetCreatedAt(i.ID, time.Now().Add(-time.Hour))
	}
}

// plant adds an instance to the backend and returns its ID.
func (g *gcFixture) plant(uid, owner string, at time.Time) string {
	id := fake.ID(providers.NameFromUID(uid))
	g.backend.Plant(providers.Instance{
		ID: id, UID: uid, Installation: g.installation, Owner: owner,
		State: providers.StateRunning, IP: "127.9.9.9", CreatedAt: at,
	})
	return id
}

// collect runs the workflow once and returns its sweep.
func (g *gcFixture) collect(in gc.Input) gc.Sweep {
	g.t.Helper()
	in.Providers = []string{"fake"}
	r, err := g.tryCollect(in)
	require.NoError(g.t, err)
	require.Len(g.t, r.Sweeps, 1)
	return r.Sweeps[0]
}

func (g *gcFixture) tryCollect(in gc.Input) (r gc.Result, err error) {
	s := schedules.OrphanGC()
	s.ID = g.name
	return r, g.RunSweep(g.t.Context(), s, in, &r)
}

func (g *gcFixture) terminate() {
	g.t.Helper()
	require.NoError(g.t, g.temporal.TerminateWorkflow(g.t.Context(), g.id(), "", "test"))
	g.awaitVisibility()
}

func TestGC_DecidesByOwnerWorkflow(t *testing.T) {
	for name, tc := range map[string]struct {
		arrange func(*gcFixture)
		reason  string // of the only finding; empty if there is none
		left    int
	}{
		"running":                   {func(*gcFixture) {}, "", 1},
		"running, Visibility empty": {func(g *gcFixture) { g.owners.emptyList = true }, "", 1},
		"continued as new, Visibility empty": {
			func(g *gcFixture) { g.owners.emptyList = true; g.continueAsNew(g.runID()); g.awaitRunning() }, "", 1,
		},
		"terminated": {func(g *gcFixture) { g.terminate() }, ownership.ReasonOwnerClosed, 0},
		"terminated after continue-as-new": {
			func(g *gcFixture) { g.continueAsNew(g.runID()); g.awaitRunning(); g.terminate() }, ownership.ReasonOwnerClosed, 0,
		},
		"cleanup skipped": {
			func(g *gcFixture) {
				g.update("delete", map[string]any{"reason": "test", "skipCleanup": true})
				require.ErrorContains(g.t, g.WaitGone(g.t.Context(), "default", g.name), "left")
			}, ownership.ReasonOwnerClosed, 0,
		},
		"terminated and recreated": {
			func(g *gcFixture) { g.terminate(); g.apply("again", spec); g.awaitRunning() }, ownership.ReasonOwnerReplaced, 1,
		},
		"terminated, recreated and deleted": {
			func(g *gcFixture) {
				g.terminate()
				g.apply("again", spec)
				g.awaitRunning()
				_, err := g.Delete(g.t.Context(), "default", g.name, "test", fleet.Request{})
				require.NoError(g.t, err)
				require.NoError(g.t, g.WaitGone(g.t.Context(), "default", g.name))
			}, ownership.ReasonOwnerClosed, 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGCFixture(t)
			g.startRunning()
			tc.arrange(g)
			g.awaitVisibility()
			g.ageInstances()
			s := g.collect(gc.Input{})
			if tc.reason == "" {
				require.Empty(t, s.Findings)
				require.Equal(t, 1, s.Owned)
			} else {
				require.Len(t, s.Findings, 1)
				require.Equal(t, tc.reason, s.Findings[0].Reason)
				require.NotEmpty(t, s.Findings[0].Detail)
			}
			require.Len(t, g.backend.Instances(), tc.left)
		})
	}
}

func TestGC_DecidesUnownedInstances(t *testing.T) {
	hour := time.Now().Add(-time.Hour)
	for name, tc := range map[string]struct {
		plant  func(*gcFixture)
		in     gc.Input
		reason string
		left   int
	}{
		"older than the record": {
			func(g *gcFixture) { g.plant("u-"+g.name, "default/missing", hour) }, gc.Input{}, ownership.ReasonAdoptable, 1,
		},
		"older than the record, unproven": {
			func(g *gcFixture) { g.plant("u-"+g.name, "default/missing", hour) },
			gc.Input{Unproven: true},
			ownership.ReasonAdoptable, 0,
		},
		"newer than the record": {
			func(g *gcFixture) { g.plant("u-"+g.name, "default/missing", time.Now()) },
			gc.Input{MinAge: time.Nanosecond},
			ownership.ReasonOwnerMissing, 0,
		},
		"below the minimum age": {
			func(g *gcFixture) {
				g.plant("u-"+g.name, "default/missing", time.Now())
				// Set the age when the sweep lists, however long it takes to start.
				g.backend.Before(providers.OpList, func(context.Context) error {
					g.backend.SetCreatedAt(g.backend.Instances()[0].ID, time.Now().Add(-9*time.Minute-50*time.Second))
					return nil
				})
			},
			gc.Input{},
			"", 1,
		},
		"unknown age": {
			func(g *gcFixture) { g.plant("u-"+g.name, "default/missing", time.Time{}) },
			gc.Input{},
			ownership.ReasonAdoptable, 1,
		},
		"without a UID": {
			func(g *gcFixture) {
				g.backend.Plant(providers.Instance{ID: fake.ID("x"), Installation: g.installation, CreatedAt: hour})
			},
			gc.Input{},
			ownership.ReasonNoUID, 1,
		},
		"without an owner mark": {
			func(g *gcFixture) { g.plant("u-"+g.name, "", hour) }, gc.Input{}, ownership.ReasonNoOwner, 1,
		},
		"invalid owner mark": {
			func(g *gcFixture) { g.plant("u-"+g.name, "no owner", hour) }, gc.Input{}, ownership.ReasonLookupFailed, 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGCFixture(t)
			g.startWorker()
			tc.plant(g)
			s := g.collect(tc.in)
			if tc.reason == "" {
				require.Empty(t, s.Findings)
			} else {
				require.Len(t, s.Findings, 1)
				require.Equal(t, tc.reason, s.Findings[0].Reason)
			}
			require.Len(t, g.backend.Instances(), tc.left)
		})
	}
}

func TestGC_IgnoresOtherInstallation(t *testing.T) {
	ours := newGCFixture(t)
	ours.startWorker()
	theirs := fake.ID("theirs")
	ours.backend.Plant(providers.Instance{
		ID: theirs, UID: "v", Installation: "another", Owner: "default/b", State: providers.StateRunning,
		CreatedAt: time.Now().Add(-time.Hour),
	})
	s := ours.collect(gc.Input{Force: true, Unproven: true})
	require.Zero(t, s.Deleted)
	require.Len(t, ours.backend.Instances(), 1)
}

func TestGC_KeepsInstancesWhenLookupsStartFailing(t *testing.T) {
	g := newGCFixture(t)
	g.startWorker()
	for i := range 5 {
		g.plant(fmt.Sprintf("u%d-%s", i, g.name), "default/missing", time.Now())
	}
	g.owners.limit.Store(2)
	s := g.collect(gc.Input{MinAge: time.Nanosecond})
	require.Equal(t, 2, s.Deleted)
	require.Equal(t, 3, s.Uncertain)
	require.Len(t, g.backend.Instances(), 3)
	g.owners.limit.Store(0)
	require.Equal(t, 3, g.collect(gc.Input{MinAge: time.Nanosecond}).Deleted, "the next sweep deletes the rest")
}

func TestGC_RefusedRunFailsWithFindings(t *testing.T) {
	g := newGCFixture(t)
	g.startWorker()
	for i := range 6 {
		g.plant(fmt.Sprintf("u%d-%s", i, g.name), "default/missing", time.Now())
	}
	r, err := g.tryCollect(gc.Input{Providers: []string{"fake"}, MinAge: time.Nanosecond})
	app, ok := errors.AsType[*temporal.ApplicationError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, gc.ErrRefused, app.Type())
	require.Len(t, r.Sweeps[0].Findings, 6)
	require.Len(t, g.backend.Instances(), 6)
	r, err = g.tryCollect(gc.Input{Providers: []string{"fake"}, MinAge: time.Nanosecond, Force: true})
	require.NoError(t, err)
	require.Equal(t, 6, r.Sweeps[0].Deleted)
}

func TestGC_ContinuesAfterProviderError(t *testing.T) {
	g := newGCFixture(t)
	g.startWorker()
	g.plant("u-"+g.name, "default/missing", time.Now())
	r, err := g.tryCollect(gc.Input{Providers: []string{"absent", "fake"}, MinAge: time.Nanosecond})
	require.NoError(t, err)
	require.Equal(t, v1.ReasonProviderNotConfigured, r.Sweeps[0].Fault.Reason)
	require.Equal(t, 1, r.Sweeps[1].Deleted)
}

func TestGC_RunsOnSchedule(t *testing.T) {
	g := newGCFixture(t)
	g.startRunning()
	s := schedules.OrphanGC()
	s.ID, s.Every, s.Input = "gc-"+g.name, time.Second, gc.Input{MinAge: time.Nanosecond}
	require.NoError(t, g.EnsureSchedules(t.Context(), s))
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		_ = g.temporal.ScheduleClient().GetHandle(ctx, s.ID).Delete(ctx)
	})
	require.NoError(t, g.PauseSchedule(t.Context(), s.ID, "test"))
	state, err := g.ScheduleState(t.Context(), s.ID)
	require.NoError(t, err)
	require.True(t, state.Paused)
	require.Equal(t, "test", state.Note)

	g.terminate()
	require.NoError(t, g.EnsureSchedules(t.Context(), s), "second call")
	state, err = g.ScheduleState(t.Context(), s.ID)
	require.NoError(t, err)
	require.True(t, state.Paused, "must stay paused")
	require.NoError(t, g.ResumeSchedule(t.Context(), s.ID, "test"))
	require.Eventually(t, func() bool { return len(g.backend.Instances()) == 0 }, waitFor, tick)
	require.Eventually(t, func() bool {
		state, err := g.ScheduleState(t.Context(), s.ID)
		require.NoError(t, err)
		return !state.LastSuccess.IsZero() && !state.LastRun.IsZero()
	}, waitFor, tick)

	require.NotEqual(t, enums.WORKFLOW_EXECUTION_STATUS_RUNNING, g.describe().WorkflowExecutionInfo.Status)
}

// dailySchedule returns a schedule that is deleted when the test ends.
func (g *gcFixture) dailySchedule() schedules.Schedule {
	s := schedules.OrphanGC()
	s.ID, s.Every = "gc-"+g.name, 24*time.Hour
	g.t.Cleanup(func() {
		ctx := context.WithoutCancel(g.t.Context())
		_ = g.temporal.ScheduleClient().GetHandle(ctx, s.ID).Delete(ctx)
	})
	return s
}

func TestEnsureSchedules_ToleratesConcurrentWorkers(t *testing.T) {
	g := newGCFixture(t)
	s := g.dailySchedule()
	var group errgroup.Group
	for i := range 8 {
		s := s
		s.Every -= time.Duration(i%2) * time.Hour // their settings differ
		group.Go(func() error { return g.EnsureSchedules(t.Context(), s) })
	}
	require.NoError(t, group.Wait())
	state, err := g.ScheduleState(t.Context(), s.ID)
	require.NoError(t, err)
	require.Contains(t, []time.Duration{s.Every, s.Every - time.Hour}, state.Every)
}

func TestEnsureSchedules_UpdatesWithoutResuming(t *testing.T) {
	g := newGCFixture(t)
	s := g.dailySchedule()
	ensure := func() client.Schedule {
		require.NoError(t, g.EnsureSchedules(t.Context(), s))
		d, err := g.temporal.ScheduleClient().GetHandle(t.Context(), s.ID).Describe(t.Context())
		require.NoError(t, err)
		action := d.Schedule.Action.(*client.ScheduleWorkflowAction)
		require.Equal(t, s.Every, d.Schedule.Spec.Intervals[0].Every)
		require.Equal(t, s.Every/10, d.Schedule.Spec.Jitter)
		require.Equal(t, s.Within, action.WorkflowExecutionTimeout)
		require.Equal(t, enums.SCHEDULE_OVERLAP_POLICY_SKIP, d.Schedule.Policy.Overlap)
		require.Equal(t, 10*time.Minute, d.Schedule.Policy.CatchupWindow)
		return d.Schedule
	}
	ensure()
	require.NoError(t, g.PauseSchedule(t.Context(), s.ID, "test"))
	s.Every = time.Hour
	require.True(t, ensure().State.Paused, "with another interval")
	s.Within = time.Minute
	require.True(t, ensure().State.Paused, "with another timeout")
	err := g.temporal.ScheduleClient().GetHandle(t.Context(), s.ID).Update(t.Context(), client.ScheduleUpdateOptions{
		DoUpdate: func(in client.ScheduleUpdateInput) (*client.ScheduleUpdate, error) {
			in.Description.Schedule.Policy.Overlap = enums.SCHEDULE_OVERLAP_POLICY_ALLOW_ALL
			return &client.ScheduleUpdate{Schedule: &in.Description.Schedule}, nil
		},
	})
	require.NoError(t, err)
	require.Equal(t, "test", ensure().State.Note, "after a manual change of the overlap policy")
}

// A manual run must not attach to another one, which may be a dry run.
func TestRunSweep_AllowsOneManualRun(t *testing.T) {
	g := newGCFixture(t)
	s := g.dailySchedule()
	require.NoError(t, g.EnsureSchedules(t.Context(), s))
	require.NoError(t, g.temporal.ScheduleClient().GetHandle(t.Context(), s.ID).Trigger(t.Context(),
		client.ScheduleTriggerOptions{}))
	planned := make(chan error, 1)
	var plan gc.Result
	go func() {
		planned <- g.RunSweep(t.Context(), s, gc.Input{Providers: []string{"fake"}, Plan: true}, &plan)
	}()
	require.Eventually(t, func() bool { // there is no worker yet
		_, err := g.temporal.DescribeWorkflow(t.Context(), s.ID+"/by-hand", "")
		return err == nil
	}, waitFor, tick)
	ctx, cancel := context.WithTimeout(t.Context(), waitFor)
	defer cancel()
	require.ErrorIs(t, g.RunSweep(ctx, s, gc.Input{}, &gc.Result{}), fleet.ErrConflict)
	g.plant("u-"+g.name, "default/missing", time.Now().Add(-time.Hour))
	g.startWorker()
	require.NoError(t, <-planned)
	require.Len(t, plan.Sweeps[0].Findings, 1)
	require.Eventually(t, func() bool {
		state, err := g.ScheduleState(t.Context(), s.ID)
		require.NoError(t, err)
		return !state.LastSuccess.IsZero()
	}, waitFor, tick)
}

func TestGC_KeepsInstancesAfterDatabaseLoss(t *testing.T) {
	for _, n := range []int{3, 300} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			g := newGCFixture(t)
			g.startWorker()
			for i := range n {
				g.plant(fmt.Sprintf("u%d-%s", i, g.name), fmt.Sprintf("default/%s-%d", g.name, i), time.Now().Add(-time.Hour))
			}
			s := g.collect(gc.Input{Force: true})
			require.Zero(t, s.Deleted)
			require.Equal(t, n, s.Uncertain)
			require.Equal(t, ownership.ReasonAdoptable, s.Findings[0].Reason)
			require.Len(t, g.backend.Instances(), n)
		})
	}
}

func TestGC_LargeFleetFitsPayloadLimit(t *testing.T) {
	const all, orphans, maxEventBytes = 10_000, 100, 256 << 10
	g := newGCFixture(t)
	g.startWorker()
	g.owners.openUIDs = map[string]bool{}
	for i := range all {
		uid := fmt.Sprintf("u%d-%s", i, g.name)
		g.plant(uid, fmt.Sprintf("default/%s-%d", g.name, i), time.Now())
		if i >= orphans {
			g.owners.openUIDs[uid] = true
		}
	}
	s := g.collect(gc.Input{MinAge: time.Nanosecond})
	require.Equal(t, orphans, s.Deleted)
	require.Len(t, s.Findings, orphans)
	require.Len(t, g.backend.Instances(), all-orphans)
	history := g.temporal.GetWorkflowHistory(t.Context(), g.name+"/by-hand", "", false,
		enums.HISTORY_EVENT_FILTER_TYPE_ALL_EVENT)
	for history.HasNext() {
		event, err := history.Next()
		require.NoError(t, err)
		require.Less(t, proto.Size(event), maxEventBytes, event.GetEventType())
	}
}

func TestOwner_KnowsThatAProxyHasEndedAfterItsNameIsReused(t *testing.T) {
	g := newGCFixture(t)
	g.startRunning()
	first := g.get().Metadata.UID
	hasEnded := func(uid string) bool {
		state, err := g.Owner(t.Context(), "default/"+g.name, uid)
		require.NoError(t, err)
		return state.Ended
	}
	g.terminate()
	g.apply("again", spec)
	g.awaitRunning()

	require.True(t, hasEnded(first))
	require.False(t, hasEnded(g.get().Metadata.UID))
	require.False(t, hasEnded(fakeUID("of another database")))
	require.False(t, hasEnded("no-run-id"))
	g.terminate()
	require.True(t, hasEnded(first))
}
