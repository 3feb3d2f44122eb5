package gcefake_test

import (
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

func inZoneA(name string) gcefake.Place { return gcefake.Place{Zone: zoneA, Name: name} }

func TestDelete_HoldsNameUntilDone(t *testing.T) {
	t.Parallel()
	f := start(t, slow())
	f.mustInsert(t, vm)
	_, err := f.insert(t, newInstance(vm))
	require.Equal(t, "alreadyExists", errorReason(t, err))
	f.clock.Advance(10 * time.Second)
	_, err = f.remove(t, vm)
	require.NoError(t, err)
	f.clock.Advance(29 * time.Second)
	_, err = f.insert(t, newInstance(vm))
	require.Equal(t, "alreadyExists", errorReason(t, err))
	f.clock.Advance(time.Second)
	f.mustInsert(t, vm)
}

func TestDelete_RepeatFailsWithNotFound(t *testing.T) {
	t.Parallel()
	f := start(t, slow())
	f.mustInsert(t, vm)
	f.clock.Advance(10 * time.Second)
	first, err := f.remove(t, vm)
	require.NoError(t, err)
	second, err := f.remove(t, vm)
	require.NoError(t, err)
	require.NotEqual(t, first.Name(), second.Name(), "each delete must start its own operation")
	f.clock.Advance(30 * time.Second)
	require.Nil(t, f.operation(t, first.Name()).Error)
	require.Equal(t, "RESOURCE_NOT_FOUND", f.operation(t, second.Name()).GetError().GetErrors()[0].GetCode())
	_, err = f.remove(t, vm)
	require.Equal(t, "notFound", errorReason(t, err))
}

func TestDeleteStorm_RateLimitsThenReturnsFalse404(t *testing.T) {
	t.Parallel()
	f := start(t, slow())
	f.DeleteStorm(1, 2)
	f.mustInsert(t, vm)
	f.clock.Advance(10 * time.Second)
	_, err := f.remove(t, vm)
	require.NoError(t, err)
	for _, want := range []string{"rateLimitExceeded", "rateLimitExceeded", "notFound", "notFound"} {
		_, err = f.remove(t, vm)
		require.Equal(t, want, errorReason(t, err))
	}
	require.Equal(t, gcefake.Stopping, f.state(t, vm), "the instance must exist despite the 404")
}

func TestDelete_AbortsPendingInsert(t *testing.T) {
	t.Parallel()
	f := start(t, slow())
	insert := f.mustInsert(t, vm)
	f.clock.Advance(2 * time.Second)
	_, err := f.remove(t, vm)
	require.NoError(t, err)
	done := f.operation(t, insert.Name())
	require.Equal(t, computepb.Operation_DONE, done.GetStatus())
	require.Equal(t, int32(409), done.GetHttpErrorStatusCode())
	require.Equal(t, gcefake.Stopping, f.state(t, vm))
	f.clock.Advance(30 * time.Second)
	require.Equal(t, "notFound", f.state(t, vm))
	require.Empty(t, f.Disks())
}

func TestDelete_AsyncFailureRestoresInstance(t *testing.T) {
	t.Parallel()
	f := start(t, slow())
	f.mustInsert(t, vm)
	f.clock.Advance(10 * time.Second)
	f.FailLate(gcefake.Late{Method: "instances.delete", Times: 1, Failure: gcefake.Failed("op-internal", "", "", "")})
	op, err := f.remove(t, vm)
	require.NoError(t, err)
	require.Equal(t, gcefake.Stopping, f.state(t, vm))
	f.clock.Advance(30 * time.Second)
	require.Equal(t, int32(500), f.operation(t, op.Name()).GetHttpErrorStatusCode())
	require.Equal(t, gcefake.Running, f.state(t, vm))
	_, err = f.remove(t, vm)
	require.NoError(t, err)
	f.clock.Advance(30 * time.Second)
	require.Equal(t, "notFound", f.state(t, vm))
}

func TestDelete_RespectsProtection(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	f.mustInsert(t, vm)
	protect := func(on bool) {
		_, err := f.instances.SetDeletionProtection(t.Context(), &computepb.SetDeletionProtectionInstanceRequest{
			Project: project, Zone: zoneA, Resource: vm, DeletionProtection: &on,
		})
		require.NoError(t, err)
	}
	protect(true)
	_, err := f.remove(t, vm)
	require.Equal(t, "invalidResourceUsage", errorReason(t, err))
	require.Equal(t, gcefake.Running, f.state(t, vm))
	protect(false)
	_, err = f.remove(t, vm)
	require.NoError(t, err)
	require.Equal(t, "notFound", f.state(t, vm))
}

func TestDelete_KeepsDiskWithoutAutoDelete(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	msg := newInstance(vm)
	msg.Disks[0].AutoDelete = proto.Bool(false)
	msg.Disks[0].InitializeParams.DiskSizeGb = proto.Int64(20)
	_, err := f.insert(t, msg)
	require.NoError(t, err)
	_, err = f.disks.Delete(t.Context(), &computepb.DeleteDiskRequest{Project: project, Zone: zoneA, Disk: vm})
	require.Equal(t, "resourceInUseByAnotherResource", errorReason(t, err))
	_, err = f.remove(t, vm)
	require.NoError(t, err)
	d, err := f.disks.Get(t.Context(), &computepb.GetDiskRequest{Project: project, Zone: zoneA, Disk: vm})
	require.NoError(t, err)
	require.Equal(t, int64(20), d.GetSizeGb())
	require.Empty(t, d.GetUsers())
	pair, err := f.disks.AggregatedList(t.Context(), &computepb.AggregatedListDisksRequest{
		Project: project, Filter: proto.String("name:proxy"),
	}).Next()
	require.NoError(t, err)
	require.NotNil(t, pair.Value)
	listed, err := f.disks.List(t.Context(), &computepb.ListDisksRequest{Project: project, Zone: zoneA}).Next()
	require.NoError(t, err)
	require.Equal(t, vm, listed.GetName())
	f.PlantDisk(inZoneA("leftover"), &computepb.Disk{Labels: map[string]string{"team": "egress"}})
	_, err = f.disks.Delete(t.Context(), &computepb.DeleteDiskRequest{Project: project, Zone: zoneA, Disk: "leftover"})
	require.NoError(t, err)
	require.Len(t, f.Disks(), 1)
}
