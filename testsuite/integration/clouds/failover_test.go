//go:build tools

package clouds

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

// cloud is what the test needs of a fake.
type cloud interface {
	Provider(name string) string
	SetInstanceLimit(n int)
	Resources() []string
}

// gce adapts the fake Compute Engine to cloud.
type gce struct{ *gcefake.Server }

func (g gce) Provider(string) string {
	return strings.TrimPrefix(string(gcefake.Providers(g.URL)), "providers:\n")
}

func (g gce) SetInstanceLimit(n int) {
	g.SetQuota(gcefake.CapturedProject, "us-central1", "INSTANCES", float64(n))
}

func (g gce) Resources() (names []string) {
	for _, i := range g.Instances() {
		names = append(names, "instance "+i.GetName())
	}
	for _, d := range g.Disks() {
		names = append(names, "disk "+d.GetName())
	}
	for _, rule := range g.Firewalls() {
		names = append(names, "firewall rule "+rule.GetName())
	}
	return names
}

func TestPool_FailsOverWhenOneCloudIsOutOfQuota(t *testing.T) {
	t.Parallel()
	for _, exhausted := range []string{"gcp", "aws", "hetzner", "digitalocean"} {
		t.Run(exhausted, func(t *testing.T) {
			t.Parallel()
			testFailover(t, exhausted)
		})
	}
}

func testFailover(t *testing.T, exhausted string) {
	t.Helper()
	f := newFixture(t)
	clouds := map[string]cloud{
		"gcp":          gce{guest.GCE(t, gcefake.Options{})},
		"aws":          guest.EC2(t, ec2fake.Options{}),
		"hetzner":      guest.Hetzner(t, hcloudfake.Options{}),
		"digitalocean": guest.DigitalOcean(t, dofake.Options{}),
	}
	var entries []string
	initial := map[string][]string{}
	for name, c := range clouds {
		entries, initial[name] = append(entries, c.Provider(name)), c.Resources()
	}
	f.start(entries...)
	const replicas = 12 // divides evenly among four clouds, and among three
	f.await("apply", "-f", f.writePool(replicas,
		"spread: [{provider: gcp}, {provider: aws}, {provider: hetzner}, {provider: digitalocean}]"))
	for _, entry := range f.status().Spread {
		require.Equal(t, replicas/4, entry.ReadyReplicas, entry.Provider)
	}

	clouds[exhausted].SetInstanceLimit(0)
	for _, p := range f.List() {
		if p.Spec.Provider == exhausted {
			f.Delete(p.Metadata.Name)
		}
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for _, entry := range f.status().Spread {
			if entry.Provider == exhausted {
				assert.Zero(c, entry.ReadyReplicas)
				assert.Contains(c, []string{v1.ReasonQuotaExceeded, v1.ReasonCreateFailed}, entry.Reason)
			} else {
				assert.Equal(c, replicas/3, entry.ReadyReplicas, entry.Provider)
			}
		}
		assert.Len(c, f.Endpoints(), replicas)
	}, 2*fleettest.Timeout, fleettest.Tick)

	f.await("delete", "pool", "shop")
	for name, c := range clouds {
		requireCleanedUp(t, c, initial[name])
	}
}

// requireCleanedUp waits for a listing to remove the shared resources, such as a firewall, that
// were still in use when the last instances were deleted.
func requireCleanedUp(t *testing.T, c cloud, initial []string) {
	t.Helper()
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		assert.ElementsMatch(collect, initial, c.Resources())
	}, 3*fleettest.Timeout, fleettest.Tick)
}
