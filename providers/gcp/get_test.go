package gcp_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// createInSoldOutZone returns the ID of an instance whose insert is still running, and will fail.
func (f *fixture) createInSoldOutZone() string {
	f.Helper()
	f.cloud.Zone(zoneA).Stockout(gcefake.SoldOutLate)
	pace := defaultPace()
	pace.Running = 100 * step
	f.cloud.SetPace(pace)
	return f.create(request())
}

func TestGet_ReportsStockoutOfInstanceThatStopsFirst(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.createInSoldOutZone()
	var lastReason string
	found, err := f.Get(t.Context(), id)
	for ; err == nil; found, err = f.Get(t.Context(), id) {
		require.Equal(t, providers.StateProvisioning, found.State, found.Reason)
		lastReason = found.Reason
	}
	require.Contains(t, lastReason, "STOPPING")
	require.ErrorContains(t, f.waitCreateFailed(id), "ZONE_RESOURCE_POOL_EXHAUSTED")
}

func TestGet_ExplainsInstanceThatOutlastsItsFailedInsert(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.createInSoldOutZone()
	instance := f.machine(id).Message()
	require.Error(t, f.waitCreateFailed(id))
	getAs := func(status string) (*providers.Instance, error) {
		instance.Status = &status
		body, err := protojson.Marshal(instance)
		require.NoError(t, err)
		defer f.gateway.override(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, id) {
				_, _ = w.Write(body)
				return
			}
			f.cloud.ServeHTTP(w, r)
		})()
		return f.Get(t.Context(), id)
	}

	for _, status := range []string{gcefake.Stopping, gcefake.Deprovisioning} {
		found, err := getAs(status)
		require.NoError(t, err)
		require.Equal(t, providers.StateProvisioning, found.State, status)
		require.Contains(t, found.Reason, "ZONE_RESOURCE_POOL_EXHAUSTED")
	}

	_, err := getAs(gcefake.Terminated)
	require.True(t, providers.IsCreateFailed(err), "%v", err)
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)

	instance.Id = new(instance.GetId() + 1)
	found, err := getAs(gcefake.Stopping)
	require.NoError(t, err)
	require.Equal(t, providers.StateStopped, found.State, "the insert was that of another instance with this name")
}

func TestGet_ReportsDeleteThatInterruptsAnInsert(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.createInSoldOutZone()
	require.NoError(t, f.Delete(t.Context(), id))
	found := f.get(id)
	require.True(t, found.Deleting)
	require.Equal(t, providers.StateStopped, found.State)
}

func TestMachineType_OutlastsAChangeOfTheDefault(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	named := request(func(r *providers.CreateRequest) { r.Placement.MachineType = "e2-medium" })
	want := map[string]string{f.create(request()): "e2-small", f.create(named): "e2-medium"}
	f.cfg.MachineType = "e2-micro"
	f.Provider = f.reopen(installation)
	want[f.create(request())] = "e2-micro"

	listed, err := f.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, listed, len(want))
	for _, i := range listed {
		require.Equal(t, want[i.ID], i.MachineType, "listed")
		require.Equal(t, want[i.ID], f.get(i.ID).MachineType)
	}
}
