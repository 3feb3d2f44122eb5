package gcefake_test

import (
	"strings"
	"testing"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
)

// rule returns a valid firewall for an insert.
func rule(name string) *computepb.Firewall {
	return &computepb.Firewall{
		Name: &name, SourceRanges: []string{"203.0.113.0/24"}, TargetTags: []string{"egress"},
		Allowed: []*computepb.Allowed{{IPProtocol: proto.String("tcp"), Ports: []string{"3128"}}},
	}
}

func TestFirewalls_Lifecycle(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	c := client(t, f, compute.NewFirewallsRESTClient)
	get := func() (*computepb.Firewall, error) {
		return c.Get(t.Context(), &computepb.GetFirewallRequest{Project: project, Firewall: "egress"})
	}
	_, err := get()
	require.Equal(t, "notFound", errorReason(t, err))
	insert := &computepb.InsertFirewallRequest{Project: project, FirewallResource: rule("egress")}
	_, err = c.Insert(t.Context(), insert)
	require.NoError(t, err)
	_, err = c.Insert(t.Context(), insert)
	require.Equal(t, "alreadyExists", errorReason(t, err))
	_, err = c.Patch(t.Context(), &computepb.PatchFirewallRequest{
		Project: project, Firewall: "egress",
		FirewallResource: &computepb.Firewall{SourceRanges: []string{"198.51.100.7/32"}},
	})
	require.NoError(t, err)
	got, err := get()
	require.NoError(t, err)
	require.Equal(t, []string{"198.51.100.7/32"}, got.GetSourceRanges(), "patch must replace lists")
	require.Equal(t, []string{"3128"}, got.GetAllowed()[0].GetPorts(), "patch must preserve omitted fields")
	require.Equal(t, "INGRESS", got.GetDirection())
	_, err = c.Update(t.Context(), &computepb.UpdateFirewallRequest{
		Project: project, Firewall: "egress", FirewallResource: &computepb.Firewall{
			Allowed: []*computepb.Allowed{{IPProtocol: proto.String("tcp"), Ports: []string{"8080"}}},
		},
	})
	require.NoError(t, err)
	listed, err := c.List(t.Context(), &computepb.ListFirewallsRequest{Project: project}).Next()
	require.NoError(t, err)
	require.Empty(t, listed.GetSourceRanges(), "update must clear omitted fields")
	require.Equal(t, got.GetId(), listed.GetId())
	_, err = c.Delete(t.Context(), &computepb.DeleteFirewallRequest{Project: project, Firewall: "egress"})
	require.NoError(t, err)
	require.Empty(t, f.Firewalls())
	_, err = c.Insert(t.Context(), &computepb.InsertFirewallRequest{
		Project: project, FirewallResource: &computepb.Firewall{Name: proto.String("none")},
	})
	require.Equal(t, "invalid", errorReason(t, err))
}

func TestCatalogue_ServesImagesMachineTypesAndLocations(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	images := client(t, f, compute.NewImagesRESTClient)
	image, err := images.GetFromFamily(t.Context(), &computepb.GetFromFamilyImageRequest{
		Project: "debian-cloud", Family: "debian-12",
	})
	require.NoError(t, err)
	same, err := images.Get(t.Context(), &computepb.GetImageRequest{Project: "debian-cloud", Image: image.GetName()})
	require.NoError(t, err)
	require.Equal(t, image.GetSelfLink(), same.GetSelfLink())
	_, err = images.GetFromFamily(t.Context(), &computepb.GetFromFamilyImageRequest{
		Project: "debian-cloud", Family: "debian-10",
	})
	require.Equal(t, "notFound", errorReason(t, err))
	machines := client(t, f, compute.NewMachineTypesRESTClient)
	machine, err := machines.Get(t.Context(), &computepb.GetMachineTypeRequest{
		Project: project, Zone: zoneA, MachineType: "e2-small",
	})
	require.NoError(t, err)
	require.Equal(t, int32(2), machine.GetGuestCpus())
	_, err = machines.Get(t.Context(), &computepb.GetMachineTypeRequest{
		Project: project, Zone: zoneA, MachineType: "f1-micro",
	})
	require.Equal(t, "notFound", errorReason(t, err))
	_, err = machines.List(t.Context(), &computepb.ListMachineTypesRequest{Project: project, Zone: zoneA}).Next()
	require.NoError(t, err)
	zones := client(t, f, compute.NewZonesRESTClient)
	zone, err := zones.Get(t.Context(), &computepb.GetZoneRequest{Project: project, Zone: zoneA})
	require.NoError(t, err)
	require.Equal(t, "UP", zone.GetStatus())
	first, err := zones.List(t.Context(), &computepb.ListZonesRequest{Project: project}).Next()
	require.NoError(t, err)
	require.Equal(t, "europe-west1-b", first.GetName())
	regions := client(t, f, compute.NewRegionsRESTClient)
	region, err := regions.Get(t.Context(), &computepb.GetRegionRequest{Project: project, Region: "us-central1"})
	require.NoError(t, err)
	require.Len(t, region.GetZones(), 4)
	listed, err := regions.List(t.Context(), &computepb.ListRegionsRequest{Project: project}).Next()
	require.NoError(t, err)
	require.Equal(t, "europe-west1", listed.GetName())
}

func TestQuotas_TrackUsageAndFailInserts(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	f.SetQuota(project, "us-central1", "CPUS", 1)
	f.mustInsert(t, vm)
	regions := client(t, f, compute.NewRegionsRESTClient)
	used := func() (cpus, instances, limit float64) {
		region, err := regions.Get(t.Context(), &computepb.GetRegionRequest{Project: project, Region: "us-central1"})
		require.NoError(t, err)
		for _, q := range region.GetQuotas() {
			switch q.GetMetric() {
			case "CPUS":
				cpus, limit = q.GetUsage(), q.GetLimit()
			case "INSTANCES":
				instances = q.GetUsage()
			}
		}
		return cpus, instances, limit
	}
	cpus, instances, limit := used()
	require.Equal(t, []float64{1, 1, 1}, []float64{cpus, instances, limit}, "a shared core counts as one CPU")
	op := f.mustInsert(t, "proxy-b")
	done := f.operation(t, op.Name())
	require.Equal(t, "QUOTA_EXCEEDED", done.GetError().GetErrors()[0].GetCode())
	require.Contains(t, done.GetError().GetErrors()[0].GetMessage(),
		"Quota 'CPUS' exceeded.  Limit: 1.0 in region us-central1.")
	f.Instance(inZoneA(vm)).PowerOff()
	cpus, instances, _ = used()
	require.Equal(t, []float64{0, 1}, []float64{cpus, instances}, "a stopped instance uses no CPUs")
	projects := client(t, f, compute.NewProjectsRESTClient)
	proj, err := projects.Get(t.Context(), &computepb.GetProjectRequest{Project: project})
	require.NoError(t, err)
	require.NotEmpty(t, proj.GetQuotas())
}

func TestForbid_DeniesPermission(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	restore := f.Forbid("compute.instances.create")
	_, err := f.insert(t, newInstance(vm))
	require.Equal(t, "forbidden", errorReason(t, err))
	require.ErrorContains(t, err, "Required 'compute.instances.create' permission for "+
		"'projects/example-proj/zones/us-central1-a/instances/"+vm)
	body := `{"permissions": ["compute.instances.create", "compute.instances.delete"]}`
	url := f.URL + "/v1/projects/" + project + ":testIamPermissions"
	resp, err := ownhttp.Client.Post(url, "application/json", strings.NewReader(body))
	require.NoError(t, err)
	defer func() { require.NoError(t, resp.Body.Close()) }()
	var got map[string][]string
	decode(t, resp, &got)
	require.Equal(t, []string{"compute.instances.delete"}, got["permissions"])
	restore()
	f.mustInsert(t, vm)
	tested, err := f.instances.TestIamPermissions(t.Context(), &computepb.TestIamPermissionsInstanceRequest{
		Project: project, Zone: zoneA, Resource: vm,
		TestPermissionsRequestResource: &computepb.TestPermissionsRequest{Permissions: []string{"compute.instances.get"}},
	})
	require.NoError(t, err)
	require.Equal(t, []string{"compute.instances.get"}, tested.GetPermissions())
}
