package gcp

import (
	"context"
	"strings"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/googleapis/gax-go/v2"
)

// noRetry disables the client's retries, because the workflow owns the retry policy.
func noRetry() gax.CallOption { return gax.WithRetry(nil) }

func newRESTAPI(ctx context.Context, s settings) (*restAPI, error) {
	c, err := newClients(ctx, s)
	if err != nil {
		return nil, err
	}
	return &restAPI{projectID: s.Project, endpoint: s.Endpoint, timeout: s.callTimeout, clients: c}, nil
}

func (r *restAPI) getInstance(ctx context.Context, ref instanceRef) (*computepb.Instance, error) {
	return invoke(ctx, r, func(ctx context.Context) (*computepb.Instance, error) {
		return r.instanceClient.Get(ctx, &computepb.GetInstanceRequest{
			Project: r.projectID, Zone: ref.zone, Instance: ref.name,
		}, noRetry())
	})
}

func (r *restAPI) insertInstance(
	ctx context.Context, zone, requestID string, i *computepb.Instance,
) (*computepb.Operation, error) {
	return operationProto(invoke(ctx, r, func(ctx context.Context) (*compute.Operation, error) {
		return r.instanceClient.Insert(ctx, &computepb.InsertInstanceRequest{
			Project: r.projectID, Zone: zone, RequestId: &requestID, InstanceResource: i,
		}, noRetry())
	}))
}

func operationProto(op *compute.Operation, err error) (*computepb.Operation, error) {
	if err != nil {
		return nil, err
	}
	return op.Proto(), nil
}

func (r *restAPI) deleteInstance(ctx context.Context, ref instanceRef, requestID string) error {
	_, err := invoke(ctx, r, func(ctx context.Context) (*compute.Operation, error) {
		return r.instanceClient.Delete(ctx, &computepb.DeleteInstanceRequest{
			Project: r.projectID, Zone: ref.zone, Instance: ref.name, RequestId: &requestID,
		}, noRetry())
	})
	return err
}

func (r *restAPI) setTags(ctx context.Context, ref instanceRef, tags *computepb.Tags) error {
	_, err := invoke(ctx, r, func(ctx context.Context) (*compute.Operation, error) {
		return r.instanceClient.SetTags(ctx, &computepb.SetTagsInstanceRequest{
			Project: r.projectID, Zone: ref.zone, Instance: ref.name, TagsResource: tags,
		}, noRetry())
	})
	return err
}

func (r *restAPI) getOperation(ctx context.Context, zone, name string) (*computepb.Operation, error) {
	return invoke(ctx, r, func(ctx context.Context) (*computepb.Operation, error) {
		return r.operationClient.Get(ctx, &computepb.GetZoneOperationRequest{
			Project: r.projectID, Zone: zone, Operation: name,
		}, noRetry())
	})
}

func (r *restAPI) getDisk(ctx context.Context, ref instanceRef) (*computepb.Disk, error) {
	return invoke(ctx, r, func(ctx context.Context) (*computepb.Disk, error) {
		return r.diskClient.Get(ctx, &computepb.GetDiskRequest{
			Project: r.projectID, Zone: ref.zone, Disk: ref.name,
		}, noRetry())
	})
}

func (r *restAPI) deleteDisk(ctx context.Context, ref instanceRef) (*computepb.Operation, error) {
	return operationProto(invoke(ctx, r, func(ctx context.Context) (*compute.Operation, error) {
		return r.diskClient.Delete(ctx, &computepb.DeleteDiskRequest{
			Project: r.projectID, Zone: ref.zone, Disk: ref.name,
		}, noRetry())
	}))
}

func (r *restAPI) getZone(ctx context.Context, name string) (*computepb.Zone, error) {
	return invoke(ctx, r, func(ctx context.Context) (*computepb.Zone, error) {
		return r.zoneClient.Get(ctx, &computepb.GetZoneRequest{Project: r.projectID, Zone: name}, noRetry())
	})
}

func (r *restAPI) getRegion(ctx context.Context, name string) (*computepb.Region, error) {
	return invoke(ctx, r, func(ctx context.Context) (*computepb.Region, error) {
		return r.regionClient.Get(ctx, &computepb.GetRegionRequest{Project: r.projectID, Region: name}, noRetry())
	})
}

func (r *restAPI) getProject(ctx context.Context) (*computepb.Project, error) {
	return invoke(ctx, r, func(ctx context.Context) (*computepb.Project, error) {
		return r.projectClient.Get(ctx, &computepb.GetProjectRequest{Project: r.projectID}, noRetry())
	})
}

func (r *restAPI) getMachineType(ctx context.Context, zone, name string) (*computepb.MachineType, error) {
	return invoke(ctx, r, func(ctx context.Context) (*computepb.MachineType, error) {
		return r.machineClient.Get(ctx, &computepb.GetMachineTypeRequest{
			Project: r.projectID, Zone: zone, MachineType: name,
		}, noRetry())
	})
}

func (r *restAPI) getImage(ctx context.Context, path string) (*computepb.Image, error) {
	project, name := projectOf(path, r.projectID), lastSegment(path)
	return invoke(ctx, r, func(ctx context.Context) (*computepb.Image, error) {
		if strings.Contains(path, "/images/family/") {
			return r.imageClient.GetFromFamily(ctx, &computepb.GetFromFamilyImageRequest{
				Project: project, Family: name,
			}, noRetry())
		}
		return r.imageClient.Get(ctx, &computepb.GetImageRequest{Project: project, Image: name}, noRetry())
	})
}

func (r *restAPI) getNetwork(ctx context.Context, project, name string) (*computepb.Network, error) {
	return invoke(ctx, r, func(ctx context.Context) (*computepb.Network, error) {
		return r.networkClient.Get(ctx, &computepb.GetNetworkRequest{Project: project, Network: name}, noRetry())
	})
}

func (r *restAPI) getSubnetwork(ctx context.Context, project, region, name string) (*computepb.Subnetwork, error) {
	return invoke(ctx, r, func(ctx context.Context) (*computepb.Subnetwork, error) {
		return r.subnetClient.Get(ctx, &computepb.GetSubnetworkRequest{
			Project: project, Region: region, Subnetwork: name,
		}, noRetry())
	})
}

func (r *restAPI) getRule(ctx context.Context, project, name string) (*computepb.Firewall, error) {
	return invoke(ctx, r, func(ctx context.Context) (*computepb.Firewall, error) {
		return r.firewallClient.Get(ctx, &computepb.GetFirewallRequest{Project: project, Firewall: name}, noRetry())
	})
}

func (r *restAPI) insertRule(ctx context.Context, project string, rule *computepb.Firewall) error {
	_, err := invoke(ctx, r, func(ctx context.Context) (*compute.Operation, error) {
		return r.firewallClient.Insert(ctx, &computepb.InsertFirewallRequest{
			Project: project, FirewallResource: rule,
		}, noRetry())
	})
	return err
}

func (r *restAPI) patchRule(ctx context.Context, project string, rule *computepb.Firewall) error {
	_, err := invoke(ctx, r, func(ctx context.Context) (*compute.Operation, error) {
		return r.firewallClient.Patch(ctx, &computepb.PatchFirewallRequest{
			Project: project, Firewall: rule.GetName(), FirewallResource: rule,
		}, noRetry())
	})
	return err
}

func (r *restAPI) deleteRule(ctx context.Context, project, name string) error {
	_, err := invoke(ctx, r, func(ctx context.Context) (*compute.Operation, error) {
		return r.firewallClient.Delete(ctx, &computepb.DeleteFirewallRequest{
			Project: project, Firewall: name,
		}, noRetry())
	})
	return err
}
