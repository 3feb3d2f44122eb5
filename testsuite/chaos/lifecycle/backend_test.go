package lifecycle

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

func createRequest(zone string, attempt int) providers.CreateRequest {
	return providers.CreateRequest{
		Name: "a", UID: testUID, Attempt: attempt, Installation: scenario.Installation,
		Placement: providers.Placement{Zone: zone},
	}
}

func create(t *testing.T, b *backend, zone string, attempt int) string {
	t.Helper()
	id, err := b.Create(t.Context(), createRequest(zone, attempt))
	require.NoError(t, err)
	return id
}

func TestBackend_CreateIsIdempotent(t *testing.T) {
	t.Parallel()
	b := newBackend()
	id := create(t, b, zones[0], 1)
	require.Equal(t, id, create(t, b, zones[0], 1))
	instances, log := b.snapshot()
	require.Len(t, instances, 1)
	require.Len(t, log, 1)
	require.Zero(t, evaluate(observations{Log: log}).Duplicates)
}

// A backend that keys instances by name alone would hide these duplicates.
func TestBackend_ExtraCreateIsDuplicate(t *testing.T) {
	t.Parallel()
	for name, again := range map[string]struct {
		zone    string
		attempt int
	}{"another attempt": {zones[0], 2}, "another zone": {zones[1], 1}} {
		b := newBackend()
		create(t, b, zones[0], 1)
		create(t, b, again.zone, again.attempt)
		_, log := b.snapshot()
		require.Equal(t, 1, evaluate(observations{Log: log}).Duplicates, name)
	}
}

func TestBackend_SkippedDeleteIsLeak(t *testing.T) {
	t.Parallel()
	b := newBackend()
	create(t, b, zones[0], 1)
	instances, log := b.snapshot()
	o := observations{Expected: []expectation{{Name: "a"}}, Instances: instances, Log: log}
	require.Equal(t, 1, evaluate(o).Leaks)

	require.NoError(t, b.Delete(t.Context(), instances[0].ID))
	_, err := b.Get(t.Context(), instances[0].ID)
	require.NoError(t, err, "deletion is asynchronous")
	commit := b.beginChange()
	b.zones[zones[0]].FinishDeletes()
	commit()
	o.Instances, o.Log = b.snapshot()
	require.True(t, evaluate(o).passed())
	require.Len(t, o.Log, 2)
}

func TestBackend_RecordsLateFailure(t *testing.T) {
	t.Parallel()
	b := newBackend()
	b.failNext(zones[0], providers.ErrQuotaExceeded)
	id := create(t, b, zones[0], 1)
	instances, _ := b.snapshot()
	require.True(t, instances[0].Failed)
	listed, err := b.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, listed, 1)
	require.Equal(t, providers.StateStopped, listed[0].State)
	require.Equal(t, testUID, listed[0].UID)
	require.NoError(t, b.Delete(t.Context(), id))
	instances, log := b.snapshot()
	require.Empty(t, instances)
	require.Len(t, log, 2)
}

func TestBackend_ListsAndGetsAcrossZones(t *testing.T) {
	t.Parallel()
	b := newBackend()
	for i, zone := range zones {
		id := create(t, b, zone, i)
		_, localID, err := b.locate(providers.OpGet, id)
		require.NoError(t, err)
		b.zones[zone].Finish(localID)
	}
	all, err := b.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, all, len(zones))
	for _, listed := range all {
		got, err := b.Get(t.Context(), listed.ID)
		require.NoError(t, err)
		require.Equal(t, listed.ID, got.ID)
		require.Equal(t, providers.StateRunning, got.State)
	}
	_, err = b.Create(t.Context(), createRequest("zone-z", 1))
	require.ErrorIs(t, err, providers.ErrPermanent)
	_, err = b.Get(t.Context(), "nonsense")
	require.ErrorIs(t, err, providers.ErrPermanent)
}
