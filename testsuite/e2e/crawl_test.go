//go:build tools

package e2e

import (
	"net/http"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const crawlPoolPath = "/v1/namespaces/default/pools/shop"

// crawl is a Pool that all crawlClients use at once, through a gateway.
type crawl struct {
	*fixture
	crawlers []*crawler
	exits    []string // of the members after the latest step
}

func TestCrawl_LosesNoPageWhilePoolChanges(t *testing.T) {
	c := &crawl{fixture: newFixture(t)}
	c.StartWorker()
	// A separate process learns of a drain only from Temporal.
	gateway := c.startGateway("--installation=e2e")
	c.Expect(http.StatusCreated, http.MethodPut, crawlPoolPath, crawlPool(10, 3128))
	gateway.waitMetric(`upstreams{state="ready"} 10`)
	c.crawlers = c.startCrawlers(gateway.url)
	c.requireExits("start", 10, 10)

	for range 2 {
		c.change(http.MethodPost, "/rotate", v1.Why{})
		c.requireExits("rotate", 10, 10)
	}
	c.change(http.MethodPost, "/scale", v1.Scale{Replicas: new(2)})
	c.requireExits("scale down", 2, 0)
	c.change(http.MethodPut, "", crawlPool(2, 3129))
	c.requireExits("new template", 2, 2)
	c.change(http.MethodPost, "/scale", v1.Scale{Replicas: new(20)})
	c.requireExits("scale up", 20, 18)

	for _, client := range c.crawlers {
		client.site.stop()
	}
	for _, client := range c.crawlers {
		require.NoError(t, client.Wait(), client.name)
		c.checkCrawl(client)
	}
	_, metrics := gateway.metrics.Call(http.MethodGet, "/metrics", nil)
	t.Logf("%s", regexp.MustCompile(`egressfleet_gateway_tunnels_\w+\{reason="drain"\} \d+`).FindAll(metrics, -1))
}

func crawlPool(replicas, port int) v1.Pool {
	return v1.Pool{Kind: v1.KindPool, Spec: v1.PoolSpec{
		Replicas: &replicas, Rollout: v1.Rollout{MaxSurge: "50%"},
		Template: v1.PoolTemplate{Spec: v1.ProxySpec{Provider: "local", Port: port, DrainTimeout: "15s"}},
	}}
}

func (c *crawl) change(method, path string, body any) {
	c.T.Helper()
	status, response := c.Call(method, crawlPoolPath+path, body)
	require.Contains(c.T, []int{http.StatusOK, http.StatusAccepted}, status, "%s", response)
}

// requireExits waits until the Pool has settled on replicas members, of which added are new. Every
// client must then be using those members.
func (c *crawl) requireExits(step string, replicas, added int) {
	c.T.Helper()
	exits := c.waitSettled(replicas)
	fresh := slices.DeleteFunc(slices.Clone(exits), func(exit string) bool { return slices.Contains(c.exits, exit) })
	require.Len(c.T, fresh, added, "%s: new exits", step)
	// In other steps, all of a client's tunnels may be on members that stay.
	allReplaced := c.exits != nil && added == replicas
	c.exits = exits

	for _, client := range c.crawlers {
		if client.closes {
			c.requireAllExitsUsed(step, client)
			continue
		}
		drained := c.countDrainedTunnels(client)
		require.True(c.T, drained > 0 || !allReplaced, "%s: %s had no tunnel on a drained exit", step, client.name)
		client.drained += drained
		c.requireTunnelOnMember(step, client)
	}
	c.T.Logf("%s: %d exits, %d of them new", step, replicas, added)
}

// waitSettled returns the members' sorted exits, once the old instances are gone.
func (c *crawl) waitSettled(replicas int) (exits []string) {
	c.T.Helper()
	c.Worker.WaitUntil(func() bool {
		var p v1.Pool
		if !c.GetJSON(crawlPoolPath, &p) || !p.Settled() || p.Status.DeletingReplicas > 0 {
			return false
		}
		exits = nil
		for _, member := range c.List() {
			exits = append(exits, member.Status.EgressIP)
		}
		return len(exits) == replicas && !slices.Contains(exits, "") && len(c.Instances()) == replicas
	})
	slices.Sort(exits)
	return exits
}

// requireAllExitsUsed requires the site to see exactly the members' exits, over both schemes.
func (c *crawl) requireAllExitsUsed(step string, client *crawler) {
	c.T.Helper()
	first := client.site.visitCount()
	for _, secure := range []bool{false, true} {
		seen := func() []string { return exitsOf(client.site.visitsSince(first), secure) }
		client.WaitUntil(func() bool { return len(seen()) >= len(c.exits) })
		require.Equal(c.T, c.exits, seen(), "%s: HTTPS=%t", step, secure)
	}
}

// countDrainedTunnels counts the tunnels that a client reused in this step, on exits that are now gone.
func (c *crawl) countDrainedTunnels(client *crawler) (drained int) {
	for tunnel, pages := range countBy(client.site.visitsSince(client.stepStart), byTunnel) {
		if pages > 1 && !slices.Contains(c.exits, tunnel.Addr().String()) {
			drained++
		}
	}
	return drained
}

// requireTunnelOnMember waits until the client reuses a tunnel, which the next step can then drain.
func (c *crawl) requireTunnelOnMember(step string, client *crawler) {
	c.T.Helper()
	client.stepStart = client.site.visitCount()
	var visits []visit
	client.WaitUntil(func() bool {
		visits = client.site.visitsSince(client.stepStart)
		return len(visits) > len(countBy(visits, byTunnel))
	})
	require.Subset(c.T, c.exits, exitsOf(visits, true), "%s: %s", step, client.name)
}
