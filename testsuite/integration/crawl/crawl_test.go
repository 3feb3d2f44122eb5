//go:build tools

package crawl

import (
	"net/http"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// crawl is a Pool that all crawlClients use at once, through a gateway.
type crawl struct {
	*fleettest.Env
	crawlers []*trackedCrawler
	exits    []string // of the members after the latest step
}

func TestCrawl_LosesNoPageWhilePoolChanges(t *testing.T) {
	c := &crawl{Env: fleettest.NewLocal(t)}
	c.StartWorker()
	// A separate process learns of a drain only from Temporal.
	gateway := c.StartGateway("--installation=e2e")
	c.Expect(http.StatusCreated, http.MethodPut, fleettest.ShopPath, fleettest.ShopPool(10, 3128))
	gateway.WaitMetric(`upstreams{state="ready"} 10`)
	c.crawlers = startCrawlers(c.Env, gateway.URL)
	c.requireExits("start", 10, 10)

	for range 2 {
		c.ChangeShop(http.MethodPost, "/rotate", v1.Why{})
		c.requireExits("rotate", 10, 10)
	}
	c.ChangeShop(http.MethodPost, "/scale", v1.Scale{Replicas: new(2)})
	c.requireExits("scale down", 2, 0)
	c.ChangeShop(http.MethodPut, "", fleettest.ShopPool(2, 3129))
	c.requireExits("new template", 2, 2)
	c.ChangeShop(http.MethodPost, "/scale", v1.Scale{Replicas: new(20)})
	c.requireExits("scale up", 20, 18)

	for _, client := range c.crawlers {
		client.Site.EndChains()
	}
	for _, client := range c.crawlers {
		require.NoError(t, client.Wait(), client.Name)
		checkCrawl(c.Env, client)
	}
	_, metrics := gateway.Metrics.Call(http.MethodGet, "/metrics", nil)
	t.Logf("%s", regexp.MustCompile(`egressfleet_gateway_tunnels_\w+\{reason="drain"\} \d+`).FindAll(metrics, -1))
}

// requireExits waits until the Pool has settled on replicas members, of which added are new. Every
// client must then be using those members.
func (c *crawl) requireExits(step string, replicas, added int) {
	c.T.Helper()
	exits := c.WaitSettled(replicas)
	fresh := slices.DeleteFunc(slices.Clone(exits), func(exit string) bool { return slices.Contains(c.exits, exit) })
	require.Len(c.T, fresh, added, "%s: new exits", step)
	// In other steps, all of a client's tunnels may be on members that stay.
	allReplaced := c.exits != nil && added == replicas
	c.exits = exits

	for _, client := range c.crawlers {
		if client.Closes {
			c.requireAllExitsUsed(step, client)
			continue
		}
		drained := c.countDrainedTunnels(client)
		require.True(c.T, drained > 0 || !allReplaced, "%s: %s had no tunnel on a drained exit", step, client.Name)
		client.drained += drained
		c.requireTunnelOnMember(step, client)
	}
	c.T.Logf("%s: %d exits, %d of them new", step, replicas, added)
}

// requireAllExitsUsed requires the site to see exactly the members' exits, over both schemes.
func (c *crawl) requireAllExitsUsed(step string, client *trackedCrawler) {
	c.T.Helper()
	first := client.Site.VisitCount()
	for _, secure := range []bool{false, true} {
		seen := func() []string { return testsite.ExitsOf(client.Site.VisitsSince(first), secure) }
		client.WaitUntil(func() bool { return len(seen()) >= len(c.exits) })
		require.Equal(c.T, c.exits, seen(), "%s: HTTPS=%t", step, secure)
	}
}

// countDrainedTunnels counts the tunnels that a client reused in this step, on exits that are now gone.
func (c *crawl) countDrainedTunnels(client *trackedCrawler) (drained int) {
	for tunnel, pages := range testsite.CountBy(client.Site.VisitsSince(client.stepStart), testsite.ByTunnel) {
		if pages > 1 && !slices.Contains(c.exits, tunnel.Addr().String()) {
			drained++
		}
	}
	return drained
}

// requireTunnelOnMember waits until the client reuses a tunnel, which the next step can then drain.
func (c *crawl) requireTunnelOnMember(step string, client *trackedCrawler) {
	c.T.Helper()
	client.stepStart = client.Site.VisitCount()
	var visits []testsite.Visit
	client.WaitUntil(func() bool {
		visits = client.Site.VisitsSince(client.stepStart)
		return len(visits) > len(testsite.CountBy(visits, testsite.ByTunnel))
	})
	require.Subset(c.T, c.exits, testsite.ExitsOf(visits, true), "%s: %s", step, client.Name)
}
