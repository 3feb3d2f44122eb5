package gcefake_test

import (
	"context"
	"errors"
	"testing"
	"time"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/googleapis/gax-go/v2/apierror"
	"github.com/stretchr/testify/require"
	"google.golang.org/api/googleapi"
	"google.golang.org/api/iterator"
	"google.golang.org/api/option"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

const (
	project = gcefake.CapturedProject
	zoneA   = gcefake.CapturedZone
	zoneB   = "us-central1-b"
	vm      = gcefake.CapturedInstance
)

// fixture connects Google's real clients to a server with a manual clock.
type fixture struct {
	*gcefake.Server
	clock     *gcefake.Manual
	instances *compute.InstancesClient
	ops       *compute.ZoneOperationsClient
	disks     *compute.DisksClient
}

func start(t *testing.T, pace gcefake.Pace) *fixture {
	t.Helper()
	clock := gcefake.NewManual(time.Date(2026, 3, 14, 9, 26, 53, 589e6, time.UTC))
	f := &fixture{clock: clock, Server: gcefake.Start(t, gcefake.Options{Clock: clock, Pace: pace})}
	f.instances = client(t, f, compute.NewInstancesRESTClient)
	f.ops = client(t, f, compute.NewZoneOperationsRESTClient)
	f.disks = client(t, f, compute.NewDisksRESTClient)
	// Disable retries, which would repeat a 503 for minutes.
	*f.instances.CallOptions = compute.InstancesCallOptions{}
	return f
}

// client returns an unauthenticated Google client for the server.
func client[C interface{ Close() error }](
	t *testing.T, f *fixture, dial func(context.Context, ...option.ClientOption) (C, error), more ...option.ClientOption,
) C {
	t.Helper()
	options := append([]option.ClientOption{option.WithEndpoint(f.URL), option.WithoutAuthentication()}, more...)
	c, err := dial(t.Context(), options...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	return c
}

// newInstance returns a valid instance for an insert.
func newInstance(name string) *computepb.Instance {
	return &computepb.Instance{
		Name: &name, MachineType: proto.String("zones/" + zoneA + "/machineTypes/e2-small"),
		Labels: map[string]string{"team": "egress"},
		Disks: []*computepb.AttachedDisk{{
			Boot: proto.Bool(true), AutoDelete: proto.Bool(true),
			InitializeParams: &computepb.AttachedDiskInitializeParams{
				SourceImage: proto.String("projects/debian-cloud/global/images/family/debian-12"),
			},
		}},
		NetworkInterfaces: []*computepb.NetworkInterface{{
			Network:       proto.String("global/networks/default"),
			AccessConfigs: []*computepb.AccessConfig{{Type: proto.String("ONE_TO_ONE_NAT")}},
		}},
	}
}

func (f *fixture) insert(t *testing.T, msg *computepb.Instance) (*compute.Operation, error) {
	t.Helper()
	return f.instances.Insert(t.Context(), &computepb.InsertInstanceRequest{
		Project: project, Zone: zoneA, InstanceResource: msg,
	})
}

func (f *fixture) mustInsert(t *testing.T, name string) *compute.Operation {
	t.Helper()
	op, err := f.insert(t, newInstance(name))
	require.NoError(t, err)
	return op
}

func (f *fixture) get(t *testing.T, name string) (*computepb.Instance, error) {
	t.Helper()
	return f.instances.Get(t.Context(), &computepb.GetInstanceRequest{Project: project, Zone: zoneA, Instance: name})
}

func (f *fixture) state(t *testing.T, name string) string {
	t.Helper()
	i, err := f.get(t, name)
	if err != nil {
		return errorReason(t, err)
	}
	return i.GetStatus()
}

func (f *fixture) remove(t *testing.T, name string) (*compute.Operation, error) {
	t.Helper()
	return f.instances.Delete(t.Context(), &computepb.DeleteInstanceRequest{Project: project, Zone: zoneA, Instance: name})
}

func (f *fixture) operation(t *testing.T, name string) *computepb.Operation {
	t.Helper()
	op, err := f.ops.Get(t.Context(), &computepb.GetZoneOperationRequest{Project: project, Zone: zoneA, Operation: name})
	require.NoError(t, err)
	return op
}

// errorReason returns the reason code of an API error, or its text if it has none.
func errorReason(t *testing.T, err error) string {
	t.Helper()
	require.Error(t, err)
	if api, ok := errors.AsType[*googleapi.Error](err); ok {
		if len(api.Errors) > 0 {
			return api.Errors[0].Reason
		}
		return api.Error()
	}
	_, ok := errors.AsType[*apierror.APIError](err)
	require.False(t, ok, "%v", err)
	return err.Error()
}

// listAll returns the instance names and unreachable zones of an aggregated list.
func (f *fixture) listAll(t *testing.T, req *computepb.AggregatedListInstancesRequest) (
	names, omitted []string, err error,
) {
	t.Helper()
	req.Project = project
	it := f.instances.AggregatedList(t.Context(), req)
	for {
		pair, err := it.Next()
		if errors.Is(err, iterator.Done) {
			return names, omitted, nil
		}
		if err != nil {
			return names, omitted, err
		}
		for _, i := range pair.Value.GetInstances() {
			names = append(names, i.GetName())
		}
		if pair.Value.GetWarning().GetCode() == "UNREACHABLE" {
			omitted = append(omitted, pair.Key)
		}
	}
}
