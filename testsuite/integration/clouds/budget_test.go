//go:build tools

package clouds

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

// hourlyRequests is Hetzner's limit per project.
const hourlyRequests = 3600

func TestPool_StaysWithinHetznerRateLimit(t *testing.T) {
	t.Parallel()
	const replicas = 100
	f := newFixture(t)
	cloud := guest.Hetzner(t, hcloudfake.Options{BootTime: 30 * time.Second})
	cloud.SetInstanceLimit(2 * replicas)
	f.start(cloud.Provider("hetzner"))
	logRequests := func(step string) {
		total, _ := cloud.Requests()
		t.Logf("%d requests in all after the %s", total, step)
	}

	pool := f.writePool(replicas, "spread: [{provider: hetzner}]\n  rotation: {maxAge: 24h}")
	require.NotContains(t, f.await("apply", "-f", pool), "warning")
	first := cloud.Running()
	require.Len(t, first, replicas)
	logRequests("create")

	f.await("rotate", "shop")
	require.Equal(t, replicas, f.status().UpdatedReplicas)
	fresh := slices.DeleteFunc(cloud.Running(), func(a netip.Addr) bool { return slices.Contains(first, a) })
	require.Len(t, fresh, replicas)
	logRequests("rotation")

	costly := f.writePool(replicas, "spread: [{provider: hetzner}]\n  rotation: {maxAge: 10m}")
	require.Contains(t, f.Run("egressfleet", "apply", "-f", costly, "--dry-run"), "bills every started 60 minutes")

	f.await("delete", "pool", "shop")
	requireCleanedUp(t, cloud, nil)
	logRequests("deletion")
	total, throttled := cloud.Requests()
	require.Zero(t, throttled)
	require.Less(t, total, hourlyRequests)
}
