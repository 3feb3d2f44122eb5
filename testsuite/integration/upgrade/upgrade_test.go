//go:build tools

package upgrade

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
	"github.com/egressfleet/egressfleet/workflows/feedback"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestUpgrade_KeepsProxiesHoldAndBan(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstRelease, testKeepsProxiesHoldAndBan)
}

func testKeepsProxiesHoldAndBan(t *testing.T, from release) {
	f := fleettest.NewDev(t)
	f.Bin = from.build(t)
	dev := f.StartDev()
	temporal := f.DialTemporal()
	names := []string{"plain", "held", "banned"}
	for _, name := range names {
		mustCall(f, http.MethodPut, fleettest.ProxyPath(name), fmt.Sprintf(`{"metadata": {"labels": {"test": "upgrade"}},
			"spec": {"provider": "local", "port": %d, "cloudInit": {"inline": "#cloud-config"}}}`, fleettest.Port(t)))
	}
	var before fleetSnapshot
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		before = snapshot(f, c, names)
		require.Len(c, before.Usable, len(names))
		for _, p := range before.Proxies {
			require.NotNil(c, p.Status.Healthy, "the first probe changes the status")
		}
	}, fleettest.Timeout, fleettest.Tick)
	mustCall(f, http.MethodPost, fleettest.ProxyPath("held")+"/hold", `{"reason": "maintenance", "for": "24h"}`)
	mustCall(f, http.MethodPost, "/v1/discovery/report",
		`{"proxy": "default/banned", "domain": "example.com", "kind": "banned"}`)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, err := temporal.DescribeWorkflow(t.Context(), feedback.WorkflowID("dev"), "")
		require.NoError(c, err, "the ban is stored")
		before = snapshot(f, c, names)
		require.Len(c, before.Usable, 2)
		require.Len(c, before.NotBanned, 1)
	}, fleettest.Timeout, fleettest.Tick)
	requireReplays(f, "--installation", "dev")
	dev.Interrupt()

	f.Bin = fleettest.Programs()
	dev = f.StartDev()
	if from.version == firstRelease { // it had no sample Pool, so this tree has just added one
		f.CLI("delete", "pool", "sample", "--force", "--wait")
	}
	unchanged := func(c *assert.CollectT) { require.Equal(c, before, snapshot(f, c, names)) }
	require.EventuallyWithT(t, unchanged, fleettest.Timeout, fleettest.Tick, "after replaying the released histories")
	for _, name := range names {
		continueAsNew(t, temporal, name)
	}
	require.EventuallyWithT(t, unchanged, fleettest.Timeout, fleettest.Tick, "after moving to the newest workflow version")
	require.Contains(t, fleettest.Fetch(t, before.NotBanned[0], f.URL+"/healthz", nil), "ok")
	gateway, url := fleettest.CurlExample(t, dev)
	require.Contains(t, fleettest.Fetch(t, gateway, url, nil), "ok", "the gateway uses the released instances")

	for _, name := range names {
		f.Delete(name)
	}
	fleettest.Eventually(t, func() bool { return len(f.Instances()) == len(before.Processes)-len(names) },
		"the new worker deletes instances that the release created")
	dev.Interrupt()
}

func TestUpgrade_OpensFleetFolder(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstWithFolders, testOpensFleetFolder)
}

func testOpensFleetFolder(t *testing.T, from release) {
	site := testsite.Hello(t).Secure
	f := fleettest.NewFolderOf(t, from.build(t), "--provider", "local", "--health-target", site.Listener.Addr().String())
	f.Trust(site)
	up := f.StartFleet("up")
	f.CLI("scale", "default", "--replicas", "3", "--wait")
	requireReplays(f.Env)
	up.Interrupt()
	instances := f.Instances()
	require.Len(t, instances, 3)

	f.Bin = fleettest.Programs()
	up = f.StartFleet("up")
	require.Contains(t, f.CLI("timeline", "pool", "default"), "from 2 to 3", "the worker replays the history")
	require.Contains(t, f.CLI("get", "pools"), "3/3", "pool.yaml is not applied again")
	require.Contains(t, fleettest.FetchSite(t, f.PoolURL(f.Read("token")), site), "hello", "the token and the login work")
	f.CLI("restart")
	require.Contains(t, fleettest.FetchSite(t, f.PoolURL(f.Read("token")), site), "hello")
	require.Equal(t, instances, f.Instances())

	f.CLI("down")
	require.NoError(t, up.Wait())
	require.Empty(t, f.Instances())
	require.NoFileExists(t, f.Path("state/temporal.db"))
}

// fleetSnapshot is what an upgrade must not change.
type fleetSnapshot struct {
	Proxies           []v1.Proxy
	Usable, NotBanned []string
	Processes         map[string][]int
}

func snapshot(f *fleettest.Env, c *assert.CollectT, names []string) fleetSnapshot {
	fetch := func(path string) string {
		status, body := f.Call(http.MethodGet, path, nil)
		require.Equal(c, http.StatusOK, status, "%s: %s", path, body)
		return string(body)
	}
	const discovery = "/v1/discovery?format=txt&labels=test%3Dupgrade"
	s := fleetSnapshot{
		Usable: strings.Fields(fetch(discovery)), NotBanned: strings.Fields(fetch(discovery + "&for=example.com")),
		Processes: f.Instances(),
	}
	for _, name := range names {
		fetch(fleettest.ProxyPath(name) + "/timeline") // a query, so the worker has to replay the history
		var p v1.Proxy
		require.NoError(c, json.Unmarshal([]byte(fetch(fleettest.ProxyPath(name))), &p))
		for i := range p.Status.Conditions {
			p.Status.Conditions[i].Message = "" // a release may reword these
		}
		s.Proxies = append(s.Proxies, p)
	}
	return s
}

// mustCall sends literal JSON, so the release never sees fields added since.
func mustCall(f *fleettest.Env, method, path, body string) {
	f.T.Helper()
	status, response := f.Call(method, path, json.RawMessage(body))
	require.Equal(f.T, 2, status/100, "%s %s: %d %s", method, path, status, response)
}

// continueAsNew moves a proxy to a new run, and waits until that run watches the instance.
func continueAsNew(t *testing.T, temporal client.Client, name string) {
	t.Helper()
	id := proxy.WorkflowID("default", name)
	require.NoError(t, temporal.SignalWorkflow(t.Context(), id, "", proxy.SignalHint, proxy.Hint{Renew: true}))
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		described, err := temporal.DescribeWorkflow(t.Context(), id, "")
		require.NoError(c, err)
		d := described.RawResponse
		require.NotEqual(c, d.WorkflowExecutionInfo.FirstRunId, d.WorkflowExecutionInfo.Execution.RunId)
		require.Len(c, d.PendingActivities, 1)
		require.Equal(c, "AwaitChange", d.PendingActivities[0].ActivityType.Name)
	}, fleettest.Timeout, fleettest.Tick)
}
