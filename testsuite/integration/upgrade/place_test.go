//go:build tools

package upgrade

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/workflowservice/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const lastWithoutPlaces = "0.8.0"

const hetznerPool = `kind: Pool
metadata: {name: shop}
spec:
  replicas: 2
  template:
    spec:
      provider: hetzner
      port: 3128
      drainTimeout: 1s
      cloudInit: {inline: "#cloud-config\nwrite_files: [{path: /etc/squid/squid.conf, content: http_port 3128}]"}
`

func TestUpgrade_FindsTheRegionOfRunningProxies(t *testing.T) {
	t.Parallel()
	released := releasesSince(t, lastWithoutPlaces)[0].build(t)
	f := fleettest.New(t)
	cloud := guest.Hetzner(t, hcloudfake.Options{})
	f.Write("providers.yaml", "providers:\n"+cloud.Provider("hetzner"))
	f.WriteConfig("places", "")
	f.StartBareTemporal()
	f.Bin = released
	f.StartWorker()
	temporal := workflows{t.Context(), f.DialTemporal()}
	f.Run("egressfleet", "apply", "-f", f.Write("pool.yaml", hetznerPool), "--wait")
	members := f.WaitMembers(2)
	resources := cloud.Resources()
	switchTo := func(bin string) {
		f.Worker.Interrupt()
		f.Bin = bin
		f.StartWorker()
	}
	requireRegion := func() {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			f.Run("egressfleet", "drift", "run")
			var found v1.Discovery
			require.True(c, f.GetJSON("/v1/discovery?region=eu-central", &found))
			require.Len(c, found.Proxies, len(members))
			const query = "ProxyRegion = 'eu-central' AND ExecutionStatus = 'Running'"
			request := &workflowservice.CountWorkflowExecutionsRequest{Query: query}
			count, err := temporal.client.CountWorkflow(t.Context(), request)
			require.NoError(c, err)
			require.EqualValues(c, len(members), count.GetCount())
		}, fleettest.Timeout, fleettest.Tick)
	}

	switchTo(fleettest.Programs())
	requireRegion()

	// The release replays the new runs, and writes a memo without the place.
	switchTo(released)
	f.Run("egressfleet", "hold", members[0])
	f.Run("egressfleet", "resume", members[0])
	require.Empty(t, f.Get(members[0]).Status.Region)
	switchTo(fleettest.Programs())
	requireRegion()

	require.Equal(t, resources, cloud.Resources(), "no VM is replaced")
	temporal.requireNoFailedTask(t, pool.WorkflowID("default", "shop"))
	for _, name := range members {
		temporal.requireNoFailedTask(t, proxy.WorkflowID("default", name))
	}
}
