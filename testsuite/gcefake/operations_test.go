package gcefake_test

import (
	"testing"
	"time"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// slow returns timings under which an operation takes ten seconds.
func slow() gcefake.Pace {
	return gcefake.Pace{Pending: time.Second, Running: 9 * time.Second, Stopping: 30 * time.Second}
}

func TestFailLate_FailsOperationAndRemovesInstance(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failure string
		code    string
		status  int32
	}{
		"quota exceeded":          {"op-quota", "QUOTA_EXCEEDED", 403},
		"no capacity in the zone": {"op-stockout", "ZONE_RESOURCE_POOL_EXHAUSTED", 503},
		"no address in the subnet": {
			"op-ip-space", "IP_SPACE_EXHAUSTED_WITH_DETAILS", 503,
		},
		"missing image":          {"op-bad-image", "RESOURCE_NOT_FOUND", 404},
		"missing permission":     {"op-permission", "PERMISSIONS_ERROR", 403},
		"an organisation policy": {"op-org-policy", "CONDITION_NOT_MET", 412},
		"too many operations":    {"op-rate", "RESOURCE_OPERATION_RATE_EXCEEDED", 403},
		"internal error":         {"op-internal", "INTERNAL_ERROR", 500},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := start(t, slow())
			f.FailLate(gcefake.Late{Times: 1, Failure: gcefake.Failed(c.failure, project, zoneA, vm)})
			op := f.mustInsert(t, vm)
			require.Equal(t, gcefake.Provisioning, f.state(t, vm), "the instance must exist until the operation is done")
			f.clock.Advance(9 * time.Second)
			require.Equal(t, gcefake.Stopping, f.state(t, vm))
			require.Nil(t, f.operation(t, op.Name()).Error)
			f.clock.Advance(time.Second)
			done := f.operation(t, op.Name())
			require.Equal(t, computepb.Operation_DONE, done.GetStatus())
			require.Equal(t, c.code, done.GetError().GetErrors()[0].GetCode())
			require.Equal(t, c.status, done.GetHttpErrorStatusCode())
			require.NotEmpty(t, done.GetHttpErrorMessage())
			require.Equal(t, "notFound", f.state(t, vm))
			require.Empty(t, f.Disks(), "the disk must be removed too")
			require.Error(t, op.Wait(t.Context()), "the client's Wait must report the failure")
			f.mustInsert(t, vm) // the name is free and the fault is used up
		})
	}
}

func TestLeaveDisks_KeepsDiskOfFailedInsert(t *testing.T) {
	t.Parallel()
	f := start(t, slow())
	f.LeaveDisks()
	f.Zone(zoneA).Stockout(gcefake.SoldOutLate)
	f.mustInsert(t, vm)
	f.clock.Advance(10 * time.Second)
	require.Equal(t, "notFound", f.state(t, vm))
	require.Len(t, f.Disks(), 1)
	require.Empty(t, f.Disks()[0].GetUsers())
	_, err := f.insert(t, newInstance(vm))
	require.Equal(t, "alreadyExists", errorReason(t, err), "the leftover disk holds the name")
	require.ErrorContains(t, err, "/disks/"+vm)
	require.Equal(t, "notFound", f.state(t, vm))
	op, err := f.disks.Delete(t.Context(), &computepb.DeleteDiskRequest{Project: project, Zone: zoneA, Disk: vm})
	require.NoError(t, err)
	f.clock.Advance(10 * time.Second)
	require.Equal(t, computepb.Operation_DONE, f.operation(t, op.Name()).GetStatus())
	require.Empty(t, f.Disks())
}

func TestOperations_CanBeFoundByFilter(t *testing.T) {
	t.Parallel()
	f := start(t, slow())
	op, other := f.mustInsert(t, vm), f.mustInsert(t, "proxy-b")
	for name, filter := range map[string]string{
		"by target and type": `(targetLink = "` + op.Proto().GetTargetLink() + `") (operationType = insert)`,
		"by legacy filter":   `(targetLink eq .*/instances/` + vm + `) (operationType eq insert)`,
		"by its target's ID": `targetId = "` + targetID(op) + `"`,
		"by negation":        `operationType = insert AND targetLink != "` + other.Proto().GetTargetLink() + `"`,
		"by its request ID":  `clientOperationId:* OR name = "` + op.Name() + `"`,
	} {
		it := f.ops.List(t.Context(), &computepb.ListZoneOperationsRequest{Project: project, Zone: zoneA, Filter: &filter})
		found, err := it.Next()
		require.NoError(t, err, name)
		require.Equal(t, op.Name(), found.GetName(), name)
		_, err = it.Next()
		require.Error(t, err, name)
	}
	require.Equal(t, op.Name(), f.operation(t, operationID(op)).GetName(), "lookup by numeric ID")
}

func targetID(op *compute.Operation) string    { return formatID(op.Proto().GetTargetId()) }
func operationID(op *compute.Operation) string { return formatID(op.Proto().GetId()) }

func TestOperations_RejectInvalidFilters(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	for _, filter := range []string{
		"name", "name >= a", "(name = a", "name = a)", "name eq (", "= a", "(name eq a) (status = DONE)",
	} {
		it := f.ops.List(t.Context(), &computepb.ListZoneOperationsRequest{Project: project, Zone: zoneA, Filter: &filter})
		_, err := it.Next()
		require.Equal(t, "invalid", errorReason(t, err), filter)
	}
}

func TestOperations_ExpireAfterRetention(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{Running: time.Second, Retention: time.Hour})
	op := f.mustInsert(t, vm)
	f.clock.Advance(time.Second)
	require.Equal(t, computepb.Operation_DONE, f.operation(t, op.Name()).GetStatus())
	f.clock.Advance(time.Hour)
	_, err := f.ops.Get(t.Context(), &computepb.GetZoneOperationRequest{
		Project: project, Zone: zoneA, Operation: op.Name(),
	})
	require.Equal(t, "notFound", errorReason(t, err))
	require.Equal(t, gcefake.Running, f.state(t, vm))
}

func TestWait_ReturnsImmediately(t *testing.T) {
	t.Parallel()
	f := start(t, slow())
	op := f.mustInsert(t, vm)
	got, err := f.ops.Wait(t.Context(), &computepb.WaitZoneOperationRequest{
		Project: project, Zone: zoneA, Operation: op.Name(),
	})
	require.NoError(t, err)
	require.Equal(t, computepb.Operation_PENDING, got.GetStatus())
}

func TestInsert_DeduplicatesByRequestID(t *testing.T) {
	t.Parallel()
	const id = "0f8fad5b-d9cb-469f-a165-70867728950e"
	insert := func(f *fixture, id, name string) (*compute.Operation, error) {
		return f.instances.Insert(t.Context(), &computepb.InsertInstanceRequest{
			Project: project, Zone: zoneA, InstanceResource: newInstance(name), RequestId: &id,
		})
	}
	t.Run("same ID returns the first operation", func(t *testing.T) {
		t.Parallel()
		f := start(t, slow())
		first, err := insert(f, id, vm)
		require.NoError(t, err)
		f.clock.Advance(time.Second)
		second, err := insert(f, id, vm)
		require.NoError(t, err)
		require.Equal(t, first.Name(), second.Name())
		require.Equal(t, computepb.Operation_RUNNING, second.Proto().GetStatus())
		require.Equal(t, id, second.Proto().GetClientOperationId())
		require.Len(t, f.Instances(), 1)
	})
	t.Run("failed operation is not retried", func(t *testing.T) {
		t.Parallel()
		f := start(t, gcefake.Pace{})
		restore := f.Zone(zoneA).Stockout(gcefake.SoldOutLate)
		_, err := insert(f, id, vm)
		require.NoError(t, err)
		restore()
		again, err := insert(f, id, vm)
		require.NoError(t, err)
		require.Equal(t, int32(503), again.Proto().GetHttpErrorStatusCode())
		require.Empty(t, f.Instances())
	})
	t.Run("ID of a rejected request can be reused", func(t *testing.T) {
		t.Parallel()
		f := start(t, gcefake.Pace{})
		restore := f.Zone(zoneA).Stockout(gcefake.SoldOutAtOnce)
		_, err := insert(f, id, vm)
		require.Equal(t, "ZONE_RESOURCE_POOL_EXHAUSTED_WITH_DETAILS", errorReason(t, err))
		restore()
		_, err = insert(f, id, vm)
		require.NoError(t, err)
		require.Len(t, f.Instances(), 1)
	})
	t.Run("different ID is a new request", func(t *testing.T) {
		t.Parallel()
		f := start(t, gcefake.Pace{})
		_, err := insert(f, id, vm)
		require.NoError(t, err)
		_, err = insert(f, "1f8fad5b-d9cb-469f-a165-70867728950e", vm)
		require.Equal(t, "alreadyExists", errorReason(t, err))
	})
	for name, bad := range map[string]string{
		"not a UUID": "proxy-1", "the zero UUID": "00000000-0000-0000-0000-000000000000",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := insert(start(t, gcefake.Pace{}), bad, vm)
			require.Equal(t, "invalid", errorReason(t, err))
		})
	}
}

func TestOperations_AreScoped(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	firewalls := client(t, f, compute.NewFirewallsRESTClient)
	op, err := firewalls.Insert(t.Context(), &computepb.InsertFirewallRequest{
		Project: project, FirewallResource: rule("egress"),
	})
	require.NoError(t, err)
	global := client(t, f, compute.NewGlobalOperationsRESTClient)
	got, err := global.Get(t.Context(), &computepb.GetGlobalOperationRequest{Project: project, Operation: op.Name()})
	require.NoError(t, err)
	require.Equal(t, computepb.Operation_DONE, got.GetStatus())
	got, err = global.Wait(t.Context(), &computepb.WaitGlobalOperationRequest{Project: project, Operation: op.Name()})
	require.NoError(t, err)
	require.Equal(t, op.Name(), got.GetName())
	found, err := global.List(t.Context(), &computepb.ListGlobalOperationsRequest{
		Project: project, Filter: proto.String("operationType=insert"),
	}).Next()
	require.NoError(t, err)
	require.Equal(t, op.Name(), found.GetName())
	regional := client(t, f, compute.NewRegionOperationsRESTClient)
	_, err = regional.Get(t.Context(), &computepb.GetRegionOperationRequest{
		Project: project, Region: "us-central1", Operation: op.Name(),
	})
	require.Equal(t, "notFound", errorReason(t, err), "a global operation is not regional")
	_, err = regional.Get(t.Context(), &computepb.GetRegionOperationRequest{
		Project: project, Region: "moon", Operation: op.Name(),
	})
	require.Equal(t, "invalid", errorReason(t, err))
}
