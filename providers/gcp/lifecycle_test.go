package gcp_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

func TestGet_ReportsLateCreateFailures(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]providers.Class{
		"op-stockout": providers.ErrQuotaExceeded, "op-quota": providers.ErrQuotaExceeded,
		"op-rate": providers.ErrQuotaExceeded, "op-ip-space": providers.ErrQuotaExceeded,
		"op-org-policy": providers.ErrPermanent, "op-internal": providers.ErrTransient,
		"op-bad-image": providers.ErrPermanent, "op-permission": providers.ErrPermanent,
	} {
		f := newFixture(t)
		failure := gcefake.Failed(name, project, zoneA, "it")
		f.cloud.FailLate(gcefake.Late{Times: 1, Failure: failure})
		id := f.create(request())
		err := f.waitCreateFailed(id)
		require.Equal(t, want, providers.ClassOf(err), name)
		require.ErrorContains(t, err, failure.Error.GetErrors()[0].GetCode(), name)
		require.ErrorContains(t, err, failure.Error.GetErrors()[0].GetMessage(), name)
		require.NoError(t, f.Delete(t.Context(), id))
		f.waitGone(id)
	}
}

// NotFound here could make the workflow create a duplicate.
func TestGet_NotNotFoundWhenOperationsUnreadable(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	f.machine(id).Vanish()
	for _, resp := range []string{"get-503-backend", "get-403-rateLimit-read", "get-404-html", "op-get-404-expired"} {
		remove := f.cloud.Inject(gcefake.Fault{Method: "zoneOperations.list", Answer: gcefake.Captured(resp)})
		_, err := f.Get(t.Context(), id)
		require.Error(t, err)
		require.NotErrorIs(t, err, providers.ErrNotFound, resp)
		remove()
	}
}

// A delete operation ends the window early.
func TestGet_Trusts404AfterVisibilityWindow(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	f.waitRunning(id)
	f.machine(id).Vanish()
	_, err := f.Get(t.Context(), id)
	require.Equal(t, providers.ErrTransient, providers.ClassOf(err))
	gcp.SetClock(f.Provider, func() time.Time { return time.Now().Add(2*time.Minute + waitTimeout) })
	_, err = f.Get(t.Context(), id)
	require.Equal(t, providers.ErrNotFound, providers.ClassOf(err))

	other := newFixture(t)
	id = other.create(request())
	other.waitRunning(id)
	require.NoError(t, other.reopen(installation).Delete(t.Context(), id), "delete through another provider")
	other.waitGone(id)
}

// A recent insert or an attached disk shows that the instance exists.
func TestGet_Spurious404IsTransient(t *testing.T) {
	t.Parallel()
	for name, offset := range map[string]time.Duration{"at once": 0, "an hour after the create": time.Hour} {
		f := newFixture(t)
		gcp.SetClock(f.Provider, func() time.Time { return time.Now().Add(offset) })
		req := request()
		id := f.create(req)
		f.waitRunning(id)
		f.machine(id).Hide(40 * step)
		_, err := f.Get(t.Context(), id)
		require.Equal(t, providers.ErrTransient, providers.ClassOf(err), name)
		_, err = f.Create(t.Context(), req)
		require.NotErrorIs(t, err, providers.ErrNotFound, name)
		require.Equal(t, []string{zoneA}, f.instanceZones(req.Name), name)
		f.waitRunning(id)
	}
}

func TestDelete_Spurious404IsTransient(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	gcp.SetClock(f.Provider, func() time.Time { return time.Now().Add(time.Hour) })
	id := f.create(request())
	f.waitRunning(id)
	f.machine(id).Hide(10 * step)
	require.Equal(t, providers.ErrTransient, providers.ClassOf(f.Delete(t.Context(), id)))
	f.waitRunning(id)
	require.NoError(t, f.Delete(t.Context(), id))
	f.waitGone(id)
}

func TestGet_ReportsPreemption(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *gcp.Config) { cfg.Spot = true })
	req := request()
	id := f.create(req)
	f.waitRunning(id)
	f.machine(id).Preempt()
	var found providers.Instance
	require.Eventually(t, func() bool {
		found = f.get(id)
		return found.State == providers.StateTerminated
	}, waitTimeout, tick)
	require.Contains(t, found.Reason, "compute.instances.preempted")
	require.False(t, found.Deleting, "no delete was requested")
	require.Equal(t, id, f.create(req), "Create must reuse the instance until it is deleted")

	f.machine(id).Boot() // restarted before the delete
	f.waitRunning(id)
	require.NoError(t, f.Delete(t.Context(), id))
	f.waitGone(id)
	req.Attempt++
	f.waitRunning(f.create(req))
	require.Equal(t, []string{zoneA}, f.instanceZones(req.Name), "want no duplicate")
}

func TestGet_MapsEveryStatus(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	f.waitRunning(id)
	for state, want := range map[string]providers.State{
		gcefake.Pending: providers.StateProvisioning, gcefake.PendingStop: providers.StateStopped,
		gcefake.Suspending: providers.StateStopped, gcefake.Suspended: providers.StateStopped,
		gcefake.Repairing: providers.StateProvisioning, gcefake.Deprovisioning: providers.StateStopped,
		gcefake.Stopped: providers.StateStopped, gcefake.Terminated: providers.StateTerminated,
		gcefake.Stopping: providers.StateStopped, "HIBERNATING_2030": providers.StateStopped,
		gcefake.Running: providers.StateRunning,
	} {
		f.machine(id).State(state)
		require.Equal(t, want, f.get(id).State, state)
	}
	f.machine(id).State(gcefake.Running)
	f.machine(id).Silence(true)
	require.Equal(t, providers.StateProvisioning, f.get(id).State, "RUNNING without an address")
}

// Repeated deletes cause a rejection and then a spurious 404.
func TestDelete_SendsOneRequest(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	defer f.cloud.DeleteStorm(1, 1)()
	slow := defaultPace()
	slow.Stopping = 300 * step
	f.cloud.SetPace(slow)
	id := f.create(request())
	f.waitRunning(id)
	for range 5 {
		require.NoError(t, f.Delete(t.Context(), id))
		found := f.get(id)
		require.True(t, found.Deleting, "Deleting stops the caller from repeating the delete")
	}
	require.Equal(t, 1, f.cloud.Count("instances.delete"))
	f.waitGone(id)
}

func TestDelete_SkipsStoppingInstance(t *testing.T) {
	t.Parallel()
	for _, state := range []string{gcefake.Stopping, gcefake.Deprovisioning, gcefake.PendingStop} {
		f := newFixture(t)
		id := f.create(request())
		f.waitRunning(id)
		f.machine(id).State(state)
		require.NoError(t, f.Delete(t.Context(), id))
		require.Zero(t, f.cloud.Count("instances.delete"), state)
		f.machine(id).State(gcefake.Terminated)
		require.NoError(t, f.Delete(t.Context(), id))
		require.Equal(t, 1, f.cloud.Count("instances.delete"), "once it has stopped")
	}
}

// A preempted instance stops but remains, so Delete must not claim success.
func TestDelete_TransientDuringPreemption(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	slow := defaultPace()
	slow.Stopping = 100 * step
	id := f.create(request())
	f.waitRunning(id)
	f.cloud.SetPace(slow)
	f.machine(id).Preempt()
	err := f.Delete(t.Context(), id)
	require.Equal(t, providers.ErrTransient, providers.ClassOf(err))
	require.ErrorContains(t, err, "STOPPING")
	require.Zero(t, f.cloud.Count("instances.delete"), "no delete may be sent while the instance is stopping")
	require.Eventually(t, func() bool { return f.Delete(t.Context(), id) == nil }, waitTimeout, tick)
	f.waitGone(id)
	require.Equal(t, 1, f.cloud.Count("instances.delete"))
}

// The second delete needs a new request ID, or the API would return the failed operation.
func TestDelete_RetriesAfterLateFailure(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	f.waitRunning(id)
	f.cloud.FailLate(gcefake.Late{
		Method: "instances.delete", Times: 1, Failure: gcefake.Failed("op-internal", project, zoneA, placeOf(id).Name),
	})
	require.NoError(t, f.Delete(t.Context(), id))
	require.Eventually(t, func() bool { return f.get(id).State == providers.StateRunning }, waitTimeout, tick)
	require.ErrorIs(t, f.Delete(t.Context(), id), providers.ErrTransient)
	f.waitGone(id)
	require.Equal(t, 2, f.cloud.Count("instances.delete"))
}

func TestDelete_RespectsDeletionProtection(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	f.machine(id).Protect(true)
	err := f.Delete(t.Context(), id)
	require.Equal(t, providers.ErrPermanent, providers.ClassOf(err))
	require.ErrorContains(t, err, "--no-deletion-protection")
	require.Zero(t, f.cloud.Count("instances.delete"))
	f.machine(id).Protect(false)
	require.NoError(t, f.Delete(t.Context(), id))
}

func TestDelete_RejectsUnmanagedInstance(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, id := range f.addForeignInstances()[:2] {
		err := f.Delete(t.Context(), id)
		require.Equal(t, providers.ErrPermanent, providers.ClassOf(err))
		require.ErrorContains(t, err, providers.MarkManaged)
	}
	require.Zero(t, f.cloud.Count("instances.delete"))
}

// A disk remains if autoDelete was disabled or the create failed.
func TestGet_ReportsLeftoverDiskUntilDeleted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	defer f.cloud.LeaveDisks()()
	req := request()
	id := f.create(req)
	f.waitRunning(id)
	require.NoError(t, f.Delete(t.Context(), id))
	var found providers.Instance
	require.Eventually(t, func() bool {
		i, err := f.Get(t.Context(), id)
		if err == nil {
			found = *i
		}
		return err == nil && found.State == providers.StateTerminated && !found.Deleting
	}, waitTimeout, tick)
	require.Contains(t, found.Reason, "its disk remains")
	require.Equal(t, req.UID, found.UID, "the owner must be able to recognise the disk")
	require.NoError(t, f.Delete(t.Context(), id))
	f.waitGone(id)
	require.Empty(t, f.leftovers(req.UID))
}

func TestInventory_OmitsUnreachableZones(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	unreachable, reachable := request(func(r *providers.CreateRequest) { r.Placement.Zone = zoneB }), request()
	f.create(unreachable)
	f.create(reachable)
	defer f.cloud.Zone(zoneB).CutOff()()
	var logs strings.Builder
	ctx := providers.WithLogger(t.Context(), slog.New(slog.NewTextHandler(&logs, nil)))
	inventory, err := f.Provider.(providers.Inventorier).Inventory(ctx)
	require.NoError(t, err)
	require.Len(t, inventory.Instances, 1)
	require.Equal(t, reachable.UID, inventory.Instances[0].UID)
	require.Equal(t, []string{"zones/" + zoneB}, inventory.Omitted)
	require.Contains(t, logs.String(), "omitted=zones/"+zoneB)
	require.Contains(t, logs.String(), "zones=1")
}

func TestList_FailsWhenNoZoneResponds(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.create(request())
	for _, zone := range []string{
		zoneA, zoneB, "us-central1-c", "us-central1-f", "europe-west1-b", "europe-west1-c", "europe-west1-d",
	} {
		defer f.cloud.Zone(zone).CutOff()()
	}
	_, err := f.ListByTag(t.Context())
	require.Equal(t, providers.ErrTransient, providers.ClassOf(err))
}

func TestList_Paginates(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	defer f.cloud.PageSize(2)()
	for range 5 {
		f.create(request(inRegion))
	}
	all, err := f.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 5)
	require.GreaterOrEqual(t, f.cloud.Count("instances.aggregatedList"), 3)
}

// A partial list would look like lost instances.
func TestList_FailsWhenPageFails(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	defer f.cloud.PageSize(1)()
	f.create(request())
	f.create(request())
	calls := 0
	f.cloud.Inject(gcefake.Fault{
		Method: "instances.aggregatedList", Answer: gcefake.Captured("delete-403-rateLimit"),
		When: func(gcefake.Call) bool { calls++; return calls > 1 },
	})
	all, err := f.ListByTag(t.Context())
	require.Equal(t, providers.ErrQuotaExceeded, providers.ClassOf(err))
	require.Empty(t, all)
}

// A new disk may belong to a running insert.
func TestInventory_ListsOnlyOldLeftoverDisks(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	req := request()
	f.addOrphanDisk(req)
	leftovers := func() []providers.Leftover {
		inventory, err := f.Provider.(providers.Inventorier).Inventory(t.Context())
		require.NoError(t, err)
		return inventory.Leftovers
	}
	require.Len(t, leftovers(), 1)
	require.Equal(t, req.UID, leftovers()[0].UID)
	require.Equal(t, "default/a", leftovers()[0].Owner)
	gcp.SetClock(f.Provider, func() time.Time { return time.Now().Add(-55 * time.Minute) }) // the disk is five minutes old
	require.Empty(t, leftovers())
}

func TestClient_DoesNotRetry(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(request())
	before := f.cloud.Count("instances.get")
	f.cloud.Inject(gcefake.Fault{Method: "instances.get", Answer: gcefake.Captured("get-503-backend")})
	_, err := f.Get(t.Context(), id)
	require.Equal(t, providers.ErrTransient, providers.ClassOf(err))
	require.Equal(t, before+1, f.cloud.Count("instances.get"), "retries belong to the workflow")
}

// This includes the iterators, which ignore their context.
func TestClient_AppliesCallTimeout(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *gcp.Config) { cfg.CallTimeout = "50ms" })
	id := "zones/" + zoneA + "/instances/proxy-a"
	defer f.gateway.stall()()
	for name, call := range map[string]func() error{
		"get":    func() error { _, err := f.Get(t.Context(), id); return err },
		"create": func() error { _, err := f.Create(t.Context(), request()); return err },
		"delete": func() error { return f.Delete(t.Context(), id) },
		"list":   func() error { _, err := f.ListByTag(t.Context()); return err },
	} {
		err := call()
		require.Equal(t, providers.ErrTransient, providers.ClassOf(err), name)
		require.ErrorContains(t, err, "callTimeout", name)
	}
}

func TestCreate_LogsOnlyUserDataSize(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var logs strings.Builder
	opts := &slog.HandlerOptions{Level: providers.LevelWire}
	ctx := providers.WithLogger(t.Context(), slog.New(slog.NewTextHandler(&logs, opts)))
	_, err := f.Create(ctx, request(func(r *providers.CreateRequest) { r.CloudInit = []byte("s3ntinel!") }))
	require.NoError(t, err)
	require.Contains(t, logs.String(), "cloudInitBytes=9")
	require.NotContains(t, logs.String(), "s3ntinel")
}
