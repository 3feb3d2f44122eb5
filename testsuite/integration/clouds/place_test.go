//go:build tools

package clouds

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/workflowservice/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

func TestRegion_SelectsMembersWhoseSpecNamesNone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.start(
		gce{guest.GCE(t, gcefake.Options{})}.Provider("gcp"),
		guest.EC2(t, ec2fake.Options{}).Provider("aws"),
		guest.Hetzner(t, hcloudfake.Options{}).Provider("hetzner"),
		guest.DigitalOcean(t, dofake.Options{}).Provider("digitalocean"),
	)
	f.await("apply", "-f", f.writePool(4,
		"spread: [{provider: gcp}, {provider: aws}, {provider: hetzner}, {provider: digitalocean}]"))
	isListed := func(c *assert.CollectT) { assert.Len(c, f.Endpoints(), 4) }
	require.EventuallyWithT(t, isListed, fleettest.Timeout, fleettest.Tick, "discovery follows the Pool after a delay")
	gateway := f.StartGateway("--installation=clouds")
	site := testsite.Start(t, testsite.Options{Answer: serveAddress}).Secure
	temporal := f.DialTemporal()

	for provider, want := range map[string]struct{ region, zone string }{
		"gcp":          {"us-central1", "^us-central1-[a-f]$"},
		"aws":          {ec2fake.Region, "^" + ec2fake.Region + "[a-f]$"},
		"hetzner":      {"eu-central", "^(fsn1|nbg1|hel1)$"},
		"digitalocean": {"nyc1", "^nyc1$"},
	} {
		var found v1.Discovery
		require.True(t, f.GetJSON("/v1/discovery?region="+want.region, &found))
		require.Len(t, found.Proxies, 1, provider)
		exit := found.Proxies[0]
		require.Equal(t, provider, exit.Provider)
		require.Regexp(t, want.zone, exit.Zone)

		var listed struct{ Items []v1.Proxy }
		require.True(t, f.GetJSON("/v1/proxies?region="+want.region, &listed))
		require.Len(t, listed.Items, 1, provider)
		require.Equal(t, exit.IP, fleettest.FetchSite(t, fleettest.WithLogin(gateway.URL, "region-"+want.region+":"), site))
		require.Contains(t, f.Run("egressfleet", "describe", exit.Name), "region "+want.region+", zone "+exit.Zone)
		require.Contains(t, string(f.Expect(http.StatusOK, http.MethodGet, "/?q="+want.region, nil)), exit.Name)
		require.Contains(t, f.status().Places, v1.Place{Provider: provider, Region: want.region, Zone: exit.Zone})
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			query := &workflowservice.CountWorkflowExecutionsRequest{Query: "ProxyRegion = '" + want.region + "'"}
			count, err := temporal.CountWorkflow(t.Context(), query)
			require.NoError(c, err)
			require.EqualValues(c, 1, count.GetCount())
		}, fleettest.Timeout, fleettest.Tick)
	}
	require.NotContains(t, f.Run("egressfleet", "drift", "run"), "type or place", "listings agree with Get")
}
