package cleanup

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

const gcpInstance = "zones/us-central1-a/instances/vm"

func (f *downFixture) marks(uid string) map[string]string {
	return map[string]string{
		providers.MarkManaged: providers.MarkManagedYes, providers.MarkInstallation: f.installation, providers.MarkUID: uid,
	}
}

func (f *downFixture) gcp() *gcefake.Server {
	cloud := gcefake.Start(f.t, gcefake.Options{})
	f.up(strings.Replace(strings.TrimPrefix(string(gcefake.Providers(cloud.URL)), "providers:\n"),
		"name: gcp", "name: cloud", 1))
	return cloud
}

func gcpPlace() gcefake.Place {
	return gcefake.Place{Project: "example-proj", Zone: "us-central1-a", Name: "vm"}
}

// knowing returns a database whose only proxy has the UID "a", and an instance on the provider "cloud".
func knowing(id string) *devFixture {
	return &devFixture{proxies: []v1.Proxy{{
		Metadata: v1.Metadata{Namespace: "default", Name: "a", UID: "a"}, Spec: v1.ProxySpec{Provider: "cloud"},
		Status: v1.ProxyStatus{Phase: v1.PhaseBlocked, ProviderID: id},
	}}}
}

// deleteKnowing does what "down" does with that database, up to the removal of the state.
func (f *downFixture) deleteKnowing(id string, forget ...string) error {
	opts := downOptions()
	opts.Forget = forget
	c, err := folderCleaner(f.state, opts, io.Discard)
	require.NoError(f.t, err)
	require.NoError(f.t, c.readDatabase(f.t.Context(), knowing(id)))
	return c.deleteAll(f.t.Context())
}

func TestDown_NamesAndKeepsAnInstanceWithoutMarks(t *testing.T) {
	for name, plant := range map[string]func(f *downFixture) (id string){
		"gcp": func(f *downFixture) string {
			f.gcp().Plant(gcpPlace(), &computepb.Instance{})
			return gcpInstance
		},
		"aws": func(f *downFixture) string {
			cloud := ec2fake.New(f.t, ec2fake.Options{})
			f.up(cloud.Provider("cloud"))
			return ec2fake.Region + "/vm." + cloud.AddInstance(nil)
		},
		"hetzner": func(f *downFixture) string {
			cloud := hcloudfake.New(f.t, hcloudfake.Options{})
			f.up(cloud.Provider("cloud"))
			return fmt.Sprintf("servers/%d/vm", cloud.Plant("vm", nil))
		},
		"hetzner, with all marks but one": func(f *downFixture) string {
			cloud := hcloudfake.New(f.t, hcloudfake.Options{})
			f.up(cloud.Provider("cloud"))
			marks := f.marks("a")
			delete(marks, providers.MarkManaged)
			return fmt.Sprintf("servers/%d/vm", cloud.Plant("vm", marks))
		},
		"digitalocean": func(f *downFixture) string {
			cloud := dofake.New(f.t, dofake.Options{})
			f.up(cloud.Provider("cloud"))
			return fmt.Sprintf("droplets/%d/vm", cloud.Plant("vm"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newDownFixture(t)
			id := plant(f)
			require.ErrorContains(t, f.deleteKnowing(id), id+" (default/a) exists, but ")
			require.Contains(t, f.downFails(), id+" (default/a) exists, but ", "the record is enough")
			require.Contains(t, f.downFails(), "delete the others at the provider")

			listing, err := inventory.OfFolder(t.Context(), f.state, allTypes())
			require.NoError(t, err)
			query := inventory.Query{Types: allTypes(), Installation: f.installation}
			stopped := query.WithUnlisted(t.Context(), listing, knowing(id).proxies).AfterStop()
			require.Contains(t, stopped, id+" (default/a) exists, but ")

			out := f.downSucceeds("cloud")
			require.Contains(t, out, id)
			require.NotContains(t, out, "no instance is left")
		})
	}
}

func TestAfterStop_SaysThatDownSparesOnlyAnInstanceWithoutMarks(t *testing.T) {
	const spares = `"down" will not delete`
	afterStop := func(f *downFixture) string {
		listing, err := inventory.OfFolder(t.Context(), f.state, allTypes())
		require.NoError(t, err)
		query := inventory.Query{Types: allTypes(), Installation: f.installation}
		return query.WithUnlisted(t.Context(), listing, knowing(gcpInstance).proxies).AfterStop()
	}
	f := newDownFixture(t)
	cloud := f.gcp()

	vm := cloud.Plant(gcpPlace(), &computepb.Instance{Labels: f.marks("a")})
	vm.Hide(time.Hour) // as just after its create
	require.Contains(t, afterStop(f), gcpInstance+" (default/a) may still exist")
	require.NotContains(t, afterStop(f), spares)

	vm.Vanish()
	cloud.Plant(gcpPlace(), &computepb.Instance{})
	require.Contains(t, afterStop(f), spares)
}

func TestDown_SucceedsOnceTheUserHasDeletedTheUnmarkedInstance(t *testing.T) {
	f := newDownFixture(t)
	cloud := ec2fake.New(t, ec2fake.Options{})
	f.up(cloud.Provider("cloud"))
	vm := cloud.AddInstance(nil)
	id := ec2fake.Region + "/vm." + vm
	require.Error(t, f.deleteKnowing(id))
	cloud.Purge(vm)
	require.NoError(t, f.deleteKnowing(id))
}

func TestDown_IgnoresAnIDThatAnotherInstanceHasTaken(t *testing.T) {
	f := newDownFixture(t)
	cloud := f.gcp()
	marks := f.marks("another")
	marks[providers.MarkInstallation] = "theirs"
	cloud.Plant(gcpPlace(), &computepb.Instance{Labels: marks})
	require.NoError(t, f.deleteKnowing(gcpInstance))
	require.Len(t, cloud.Instances(), 1)
}

func TestDown_TakesOnlyNotFoundForProof(t *testing.T) {
	f := newDownFixture(t)
	cloud := f.gcp()
	allow := cloud.Forbid("compute.instances.get")
	require.ErrorContains(t, f.deleteKnowing(gcpInstance), gcpInstance+" (default/a) may still exist: ")
	allow()

	cloud.Inject(gcefake.Fault{Method: "instances.get", Drop: true, Times: 2})
	require.NoError(t, f.deleteKnowing(gcpInstance))
	reads := cloud.Count("instances.get")
	require.NoError(t, f.deleteKnowing(gcpInstance))
	require.Equal(t, reads, cloud.Count("instances.get"), "the answer was saved")
}

func TestDown_DeletesNewDisks(t *testing.T) {
	f := newDownFixture(t)
	gce := f.gcp()
	gce.PlantDisk(gcpPlace(), &computepb.Disk{Labels: f.marks("a")})
	ec2 := ec2fake.New(t, ec2fake.Options{})
	ec2.AddVolume(f.marks("b"), 0)
	f.up(ec2.Provider("aws"))

	listing, err := inventory.OfFolder(t.Context(), f.state, allTypes())
	require.NoError(t, err)
	require.Empty(t, listing.Resources, "beside a worker, they may be part of a create")
	f.downSucceeds()
	require.Empty(t, gce.Disks())
	require.Empty(t, ec2.Resources())
}

func TestAfterRuns_SparesTheNewDiskOfAnotherCopy(t *testing.T) {
	f := newDownFixture(t)
	cloud := f.gcp()
	cloud.PlantDisk(gcpPlace(), &computepb.Disk{Labels: f.marks("theirs")})
	c, err := folderCleaner(f.state, downOptions(), io.Discard)
	require.NoError(t, err)
	c.sparesUnknown = true
	require.NoError(t, c.readDatabase(t.Context(), knowing("")))
	require.ErrorContains(t, c.deleteAll(t.Context()), "no other copy of the folder")
	require.Len(t, cloud.Disks(), 1)
}

func TestDown_WaitsForTheDiskOfAnUnfinishedInsert(t *testing.T) {
	f := newDownFixture(t)
	cloud := f.gcp()
	cloud.PlantDisk(gcpPlace(), &computepb.Disk{Labels: f.marks("a")})
	notReady := gcefake.Answer{
		Status: http.StatusBadRequest, ContentType: "application/json",
		Body: []byte(`{"error": {"code": 400, "message": "not ready", "errors": [{"reason": "resourceNotReady"}]}}`),
	}
	cloud.Inject(gcefake.Fault{Method: "disks.delete", Times: 1, Answer: notReady})
	f.downSucceeds()
	require.Empty(t, cloud.Disks())
}

func TestAfterRuns_DeletesAnOldDiskWhoseOwnerIsUnknown(t *testing.T) {
	f := newDownFixture(t)
	cloud := f.gcp()
	created := time.Now().Add(-2 * longestCreate).Format(time.RFC3339)
	cloud.PlantDisk(gcpPlace(), &computepb.Disk{Labels: f.marks("earlier"), CreationTimestamp: &created})
	c, err := folderCleaner(f.state, downOptions(), io.Discard)
	require.NoError(t, err)
	c.sparesUnknown = true
	require.NoError(t, c.readDatabase(t.Context(), knowing("")))
	require.NoError(t, c.deleteAll(t.Context()))
	require.Empty(t, cloud.Disks())
}
