package gcefake_test

import (
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

func TestInstance_Lifecycle(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{
		Pending: time.Second, Running: 9 * time.Second, Provisioning: 4 * time.Second, Staging: 8 * time.Second,
		Address: 3 * time.Second, Stopping: 30 * time.Second, Deprovisioning: 5 * time.Second,
	})
	op := f.mustInsert(t, vm)
	require.Equal(t, computepb.Operation_PENDING, op.Proto().GetStatus())
	require.Equal(t, "insert", op.Proto().GetOperationType())
	require.Equal(t, "https://compute.googleapis.com/compute/v1/projects/example-proj/zones/us-central1-a/instances/"+vm,
		op.Proto().GetTargetLink())
	for _, step := range []struct {
		after time.Duration
		op    computepb.Operation_Status
		state string
		nat   bool
	}{
		{0, computepb.Operation_PENDING, gcefake.Provisioning, false},
		{time.Second, computepb.Operation_RUNNING, gcefake.Provisioning, false},
		{3 * time.Second, computepb.Operation_RUNNING, gcefake.Staging, false},
		{6 * time.Second, computepb.Operation_DONE, gcefake.Staging, false},
		{2 * time.Second, computepb.Operation_DONE, gcefake.Running, false},
		{3 * time.Second, computepb.Operation_DONE, gcefake.Running, true},
	} {
		f.clock.Advance(step.after)
		require.Equal(t, step.op, f.operation(t, op.Name()).GetStatus())
		i, err := f.get(t, vm)
		require.NoError(t, err)
		require.Equal(t, step.state, i.GetStatus())
		nic := i.GetNetworkInterfaces()[0]
		require.NotEmpty(t, nic.GetNetworkIP())
		require.Equal(t, step.nat, nic.GetAccessConfigs()[0].GetNatIP() != "")
	}
	removal, err := f.remove(t, vm)
	require.NoError(t, err)
	for _, want := range []string{gcefake.Stopping, gcefake.Deprovisioning} {
		require.Equal(t, want, f.state(t, vm))
		f.clock.Advance(30 * time.Second)
	}
	require.Equal(t, "notFound", f.state(t, vm))
	require.Equal(t, computepb.Operation_DONE, f.operation(t, removal.Name()).GetStatus())
}

func TestTimestamps_UsePacificOffset(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	op := f.mustInsert(t, vm)
	i, err := f.get(t, vm)
	require.NoError(t, err)
	require.Equal(t, "2026-03-14T01:26:53.589-08:00", i.GetCreationTimestamp())
	require.Equal(t, "2026-03-14T01:26:53.589-08:00", op.Proto().GetInsertTime())
}

func TestInsert_RejectsInvalidInstances(t *testing.T) {
	t.Parallel()
	image := func(source string) func(*computepb.Instance) {
		return func(i *computepb.Instance) { i.Disks[0].InitializeParams.SourceImage = &source }
	}
	for name, c := range map[string]struct {
		change func(*computepb.Instance)
		want   string
	}{
		"invalid name": {func(i *computepb.Instance) { i.Name = proto.String("Proxy") }, "invalid"},
		"unknown machine type": {
			func(i *computepb.Instance) { i.MachineType = proto.String("zones/" + zoneA + "/machineTypes/f1-micro") }, "invalid",
		},
		"machine type in another zone": {
			func(i *computepb.Instance) { i.MachineType = proto.String("zones/" + zoneB + "/machineTypes/e2-small") }, "invalid",
		},
		"unknown image family": {image("projects/debian-cloud/global/images/family/debian-10"), "notFound"},
		"unknown image":        {image("projects/debian-cloud/global/images/debian-12"), "notFound"},
		"image without a path": {image("debian-12"), "invalid"},
		"no disk":              {func(i *computepb.Instance) { i.Disks = nil }, "invalid"},
		"no network interface": {func(i *computepb.Instance) { i.NetworkInterfaces = nil }, "invalid"},
		"unknown network": {func(i *computepb.Instance) {
			i.NetworkInterfaces[0].Network = proto.String("global/networks/x")
		}, "notFound"},
		"subnetwork in another region": {func(i *computepb.Instance) {
			i.NetworkInterfaces[0].Subnetwork = proto.String("regions/europe-west1/subnetworks/x")
		}, "invalid"},
		"a disk smaller than its image": {func(i *computepb.Instance) {
			i.Disks[0].InitializeParams.DiskSizeGb = proto.Int64(9)
		}, "invalid"},
		"unknown disk type": {func(i *computepb.Instance) {
			i.Disks[0].InitializeParams.DiskType = proto.String("fast")
		}, "invalid"},
		"uppercase label key":  {func(i *computepb.Instance) { i.Labels["Team"] = "x" }, "invalid"},
		"slash in label value": {func(i *computepb.Instance) { i.Labels["team"] = "a/b" }, "invalid"},
		"oversized metadata": {func(i *computepb.Instance) {
			large := &computepb.Items{Key: proto.String("user-data"), Value: proto.String(strings.Repeat("#", 262_145))}
			i.Metadata = &computepb.Metadata{Items: []*computepb.Items{large}}
		}, "invalid"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := start(t, gcefake.Pace{})
			msg := newInstance(vm)
			c.change(msg)
			_, err := f.insert(t, msg)
			require.Equal(t, c.want, errorReason(t, err))
			names, _, err := f.listAll(t, &computepb.AggregatedListInstancesRequest{})
			require.NoError(t, err)
			require.Empty(t, names)
		})
	}
}
