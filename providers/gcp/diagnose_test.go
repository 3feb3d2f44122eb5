package gcp_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// problems diagnoses three instances, and returns the findings that are not OK, one a line.
func (f *fixture) problems(ctx context.Context, place providers.Placement) string {
	f.Helper()
	var lines []string
	plan := providers.Plan{Placement: place, Port: 3128, Instances: 3}
	for _, finding := range f.Provider.(providers.Diagnoser).Diagnose(ctx, plan) {
		if finding.Result != providers.FindingOK {
			require.NotEmpty(f, finding.Fix, finding.Message)
			lines = append(lines, finding.Subject+" "+string(finding.Result)+": "+finding.Message+"; "+finding.Fix)
		}
	}
	return strings.Join(lines, "\n")
}

func TestDiagnose_OnlyReads(t *testing.T) {
	t.Parallel()
	f := newFixture(t, managedFirewall)
	f.machine(f.create(request())).Vanish() // leaves a rule without instances
	f.gateway.mu.Lock()
	f.gateway.handler = func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("%s %s", r.Method, r.URL)
		}
		f.cloud.ServeHTTP(w, r)
	}
	f.gateway.mu.Unlock()
	require.Empty(t, f.problems(t.Context(), providers.Placement{Region: region}))
}

func TestDiagnose_NamesWhatWouldFailACreate(t *testing.T) {
	t.Parallel()
	for want, place := range map[string]providers.Placement{
		`^zones failed: .*both empty.*$`:                       {},
		`^zones failed: .*mars-north1.*$`:                      {Region: "mars-north1"},
		`^machine type failed: .*us-central1-z \(no such zone`: {Zone: "us-central1-z"},
		`^machine type failed: e2-tiny is not offered in`:      {Zone: zoneA, MachineType: "e2-tiny"},
		`^machine type failed: .*"../x" is not a machine`:      {Zone: zoneA, MachineType: "../x"},
		`^image failed: .*family/nope does not exist.*$`:       {Zone: zoneA, Image: "ubuntu-os-cloud/family/nope"},
		`^image failed: .*images/nope does not exist.*$`:       {Zone: zoneA, Image: "nope"},
		`^image failed: .*no-such-proj.* does not exist.*$`:    {Zone: zoneA, Image: "no-such-proj/nope"},
		`^image failed: placement.image.*$`:                    {Zone: zoneA, Image: "A B"},
		`^image failed: .*is for X86_64, but t2a-\S+ is ARM64`: {Zone: zoneA, MachineType: "t2a-standard-1"},
		`^image warning: .*does not run cloud-init.*$`:         {Zone: zoneA, Image: "debian-cloud/family/debian-12"},
		`^CPU quota unknown: .*n2-standard-2.*$`:               {Zone: zoneA, MachineType: "n2-standard-2"},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			require.Regexp(t, want, newFixture(t).problems(t.Context(), place))
		})
	}
	small := newFixture(t, func(c *gcp.Config) { c.DiskSizeGb = 5 })
	require.Regexp(t, `^image failed: .*diskSizeGb to at least 10$`,
		small.problems(t.Context(), providers.Placement{Zone: zoneA}))
}

func TestDiagnose_AgreesWithTheQuotaThatCreateMeets(t *testing.T) {
	t.Parallel()
	for metric, each := range map[string]float64{"CPUS": 1, "INSTANCES": 1, "IN_USE_ADDRESSES": 1, "SSD_TOTAL_GB": 10} {
		t.Run(metric, func(t *testing.T) {
			t.Parallel()
			f, place := newFixture(t), providers.Placement{Region: region}
			f.cloud.SetQuota(project, region, metric, 3*each)
			f.waitRunning(f.create(request()))
			require.Empty(t, f.problems(t.Context(), place), "an instance of its own is part of the plan")
			f.waitRunning(f.create(request(func(r *providers.CreateRequest) { r.Installation = "other" })))
			require.Regexp(t, `^quota failed: .*: 3, but there is room for 2: `+metric+` in us-central1.*$`,
				f.problems(t.Context(), place))
		})
	}
}

func TestDiagnose_CountsASharedCoreAsOneCPU(t *testing.T) {
	t.Parallel()
	for _, metric := range []string{"CPUS", "CPUS_ALL_REGIONS"} {
		f := newFixture(t)
		f.gateway.override(func(w http.ResponseWriter, r *http.Request) {
			isRegion := strings.HasSuffix(r.URL.Path, "/regions/"+region)
			isProject := strings.HasSuffix(r.URL.Path, "/projects/"+project)
			holdsQuota := map[string]bool{"CPUS": isRegion, "CPUS_ALL_REGIONS": isProject}
			if holdsQuota[metric] {
				_, _ = fmt.Fprintf(w, `{"quotas": [{"metric": %q, "limit": 3}]}`, metric)
				return
			}
			f.cloud.ServeHTTP(w, r)
		})
		for _, shared := range []string{"e2-micro", "e2-small", "e2-medium"} {
			require.Empty(t, f.problems(t.Context(), providers.Placement{Zone: zoneA, MachineType: shared}), metric)
		}
		require.Contains(t, f.problems(t.Context(), providers.Placement{Zone: zoneA, MachineType: "e2-standard-2"}),
			"there is room for 1: "+metric+" in")
	}
}

func TestDiagnose_ReportsWhatItCannotReadAsUnknown(t *testing.T) {
	t.Parallel()
	for permission, want := range map[string]string{
		"compute.machineTypes.get":     `^machine type unknown: .*grant compute.machineTypes.get.*\nCPU quota unknown.*$`,
		"compute.images.getFromFamily": `^image unknown: .*grant compute.images.get.*$`,
		"compute.networks.get":         `^network unknown: .*grant compute.networks.get.*$`,
		"compute.regions.get":          `^quota unknown: .*grant compute.regions.get.*$`,
		"compute.projects.get":         `^quota unknown: .*grant compute.projects.get.*$`,
		"compute.instances.list":       `^quota unknown: .*grant compute.instances.list.*$`,
	} {
		f := newFixture(t)
		f.cloud.Forbid(permission)
		require.Regexp(t, want, f.problems(t.Context(), providers.Placement{Zone: zoneA}))
	}
	const allUnknown = `^network unknown.*\nmachine type unknown.*\nimage unknown.*\nquota unknown.*$`
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Regexp(t, allUnknown, newFixture(t).problems(ctx, providers.Placement{Zone: zoneA}))
	noProject := newFixture(t, func(c *gcp.Config) { c.Project = "no-such-proj" })
	require.NotContains(t, noProject.problems(t.Context(), providers.Placement{Zone: zoneA}), " failed: ")
}

func TestDiagnose_DoesNotCallDisabledBillingAMissingPermission(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cloud.Inject(gcefake.Fault{Answer: gcefake.Captured("create-403-billing")})
	problems := f.problems(t.Context(), providers.Placement{Zone: zoneA})
	require.Contains(t, problems, "has billing disabled")
	require.NotContains(t, problems, "grant")
}

func TestDiagnose_ChecksTheNetworkAndTheSubnetwork(t *testing.T) {
	t.Parallel()
	const (
		shared    = "projects/" + hostProject + "/global/networks/custom"
		elsewhere = "projects/" + project + "/regions/europe-west1/subnetworks/far"
	)
	for name, c := range map[string]struct{ network, subnetwork, forbidden, want string }{
		"auto mode":            {"default", "", "", `^$`},
		"automatic subnetwork": {"default", "default", "", `^$`},
		"custom mode":          {"custom", "near", "", `^$`},
		"shared subnetwork":    {shared, "near", "compute.networks.get", `^$`},
		"missing network":      {"nope", "", "", `^network failed: .* has no network nope;.*$`},
		"no subnetwork is set": {"custom", "", "", `^network failed: custom is in custom mode.*$`},
		"missing subnetwork":   {"custom", "far", "", `^network failed: us-central1 has no subnetwork far;.*$`},
		"another region":       {"custom", elsewhere, "", `^network failed: instances go to us-central1, but.*$`},
		"another network":      {"default", "near", "", `^network failed: .*belongs to the network custom.*$`},
		"unreadable subnetwork": {
			"custom", "near", "compute.subnetworks.get", `^network unknown: .*grant compute.subnetworks.get.*$`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, func(cfg *gcp.Config) {
				cfg.Network = c.network
				cfg.Subnetwork = c.subnetwork
			})
			f.cloud.AddSubnetwork("custom", region, "near")
			f.cloud.AddSubnetwork("custom", "europe-west1", "far")
			if c.forbidden != "" {
				f.cloud.Forbid(c.forbidden)
			}
			require.Regexp(t, c.want, f.problems(t.Context(), providers.Placement{Region: region}))
		})
	}
}
