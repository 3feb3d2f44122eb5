package e2e

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

// folderFixture is a fleet folder with free ports.
type folderFixture struct {
	*fixture
	gateway   string // host:port
	proxyPort int
}

func newFolderFixture(t *testing.T, initArgs ...string) folderFixture {
	t.Helper()
	return newFolderFixtureOf(t, bin, initArgs...)
}

// newFolderFixtureOf is like newFolderFixture, but uses the programs in binDir.
func newFolderFixtureOf(t *testing.T, binDir string, initArgs ...string) folderFixture {
	t.Helper()
	f := folderFixture{newDevFixture(t), fmt.Sprintf("127.0.0.1:%d", fleettest.Port(t)), fleettest.Port(t)}
	f.Bin = binDir
	f.Setenv("EGRESSFLEET_GATEWAY_PORT", strings.TrimPrefix(f.gateway, "127.0.0.1:"))
	f.InstanceDir = f.Path("state/instances")
	f.starter(append([]string{"init"}, initArgs...)...)
	f.edit("pool.yaml", "port: 3128", fmt.Sprintf("port: %d", f.proxyPort))
	if strings.Contains(f.Read("pool.yaml"), "cloudInit:") {
		f.edit("secrets/proxy/cloud-init", "_port 3128", fmt.Sprintf("_port %d", f.proxyPort))
	}
	return f
}

func (f folderFixture) edit(file, from, to string) {
	f.T.Helper()
	text := f.Read(file)
	require.Contains(f.T, text, from)
	f.Write(file, strings.Replace(text, from, to, 1))
}

func (f folderFixture) poolURL(token string) string {
	return "http://pool-default:" + strings.TrimSpace(token) + "@" + f.gateway
}

// statusThrough returns the status of a request for target through proxy.
func statusThrough(t *testing.T, proxy, target string) int {
	t.Helper()
	via, err := url.Parse(proxy)
	require.NoError(t, err)
	resp, err := (&http.Client{Transport: &http.Transport{Proxy: http.ProxyURL(via), DisableKeepAlives: true}}).Get(target)
	require.NoError(t, err)
	defer resp.Body.Close()
	return resp.StatusCode
}

func TestUp_RunsLocalFolderAcrossRestarts(t *testing.T) {
	t.Parallel()
	f := newFolderFixture(t, "--provider", "local")
	f.Setenv("TEMPORAL_ADDRESS", "127.0.0.1:1") // another fleet's
	require.Contains(t, f.starterFails("get"), "not running")
	up := f.StartFleet("up")
	token, site := f.Read("token"), startSite(t, false)
	require.Contains(t, fetch(t, f.poolURL(token), site), "hello")
	require.Equal(t, http.StatusProxyAuthRequired, statusThrough(t, f.poolURL("guess"), site.URL))
	require.Equal(t, http.StatusUnauthorized, f.Status("/v1/proxies"))
	require.Len(t, f.Instances(), 2, "the Pool's members and no sample")
	require.Contains(t, f.starter("providers"), "local")
	require.Contains(t, f.starterFails("up"), "in use")
	f.requireNoRebinding(up.Log.String())
	f.starter("scale", "default", "--replicas", "3", "--wait")

	up.Interrupt()
	instances := f.Instances()
	require.Len(t, instances, 3)
	for name := range instances {
		require.Contains(t, up.Log.String(), name)
	}
	for _, secret := range []string{token, f.Read("secrets/proxy/login")[len("crawler:"):]} {
		require.NotContains(t, up.Log.String()+f.Read("state/log/worker.log"), strings.TrimSpace(secret))
	}

	up = f.StartFleet("up")
	require.Contains(t, f.starter("get", "pools"), "3/3", "an unchanged file does not undo the scaling")
	require.Equal(t, instances, f.Instances())

	f.starter("down")
	require.NoError(t, up.Wait())
	require.Empty(t, f.Instances())
	require.NoFileExists(t, f.Path("state/temporal.db"))
	require.FileExists(t, f.Path("pool.yaml"))
}

func TestUp_CreatesNoSecondSetAfterLosingState(t *testing.T) {
	t.Parallel()
	f := newFolderFixture(t, "--provider", "local")
	f.StartFleet("up").Interrupt()
	instances := f.Instances()
	databases, err := filepath.Glob(f.Path("state/temporal.db*"))
	require.NoError(t, err)
	for _, name := range databases {
		require.NoError(t, os.Remove(name))
	}

	up := f.StartFleet("up")
	require.Contains(t, up.Log.String(), "adopt --yes")
	f.starter("adopt", "--yes")
	f.starter("apply", "-f", "pool.yaml", "--wait")
	require.Equal(t, instances, f.Instances())
}

func TestUp_ProbesCloudProxiesAndDownLeavesNothing(t *testing.T) {
	t.Parallel()
	target := startSite(t, true)
	f := newFolderFixture(t, "--provider", "gcp", "--health-target", target.Listener.Addr().String())
	f.trust(target)
	cloud := fmt.Sprintf("127.0.0.1:%d", fleettest.Port(t))
	fleettest.Start(t, f.Command("gcefaked", "-guests", "-listen", cloud, "-task", "200ms")).
		WaitUntil(func() bool { return fleettest.Listening(cloud) })
	f.edit("providers.yaml", "[auto]", "[127.0.0.0/8]")
	f.edit("providers.yaml", "project: CHANGE-ME",
		"endpoint: http://"+cloud+"\n      insecureNoAuthentication: true\n      project: example-proj")
	project := fleettest.NewAPI(t, "http://"+cloud+"/compute/v1/projects/example-proj")
	resources := func() (text string) {
		for _, path := range []string{"/aggregated/instances", "/aggregated/disks", "/global/firewalls"} {
			text += string(project.Expect(http.StatusOK, http.MethodGet, path, nil))
		}
		return text
	}

	up := f.StartFleet("up")
	fleettest.Eventually(t, func() bool {
		return strings.Count(f.starter("get", "-o", "json"), `"reason": "Healthy"`) == 2
	})
	up.Interrupt()
	require.Regexp(t, `billed.*\n( +gcp +zones/\S+ +default/default-\S+ +\S+\n){2}`, up.Log.String())
	require.Contains(t, resources(), "proxy-")
	require.Contains(t, resources(), "egressfleet-")

	require.NoError(t, os.Remove(f.Path("providers.yaml")))
	require.Contains(t, f.starter("down"), "deleted 2 instances")
	require.NotRegexp(t, "proxy-|egressfleet-", resources())
}

func TestDown_KeepsRecordsOfRemovedProviderUntilItReturns(t *testing.T) {
	t.Parallel()
	f := newFolderFixture(t, "--provider", "local")
	cloud := hcloudfake.New(t, hcloudfake.Options{})
	up := f.StartFleet("up")
	local := f.Read("providers.yaml")
	f.Write("providers.yaml", local+cloud.Provider("cloud"))
	fleettest.Eventually(t, func() bool {
		out, _ := f.TryRun("starter", "providers")
		return strings.Contains(out, "cloud")
	})
	f.starter("apply", "--wait", "-f", f.Write("vm.yaml",
		"metadata: {name: vm}\nspec: {provider: cloud, port: 3128, healthCheck: {disabled: true}}"))
	fleettest.Eventually(t, func() bool { return strings.Count(f.starter("get"), "Running") == 3 }) // the list lags
	restore := cloud.Reject(http.StatusUnauthorized, "unauthorized", "unable to authenticate")
	f.Write("providers.yaml", local)

	require.Contains(t, f.starterFails("down", "--forget", "clod"), "use one of: cloud, local")
	require.Contains(t, f.starter("get"), "vm", "a typo does not stop the fleet")

	out, err := f.TryRun("starter", "down")
	require.ErrorContains(t, err, "exit status 1")
	require.Regexp(t, `(?s)"cloud" is unverified.*unable to authenticate.*default/vm.*down --forget cloud`, out)
	require.NoError(t, up.Wait())
	require.Empty(t, f.Instances())
	require.FileExists(t, f.Path("state/temporal.db"))

	restore()
	f.Write("state/temporal.db", "Temporal cannot open this")
	require.Contains(t, f.starter("down"), "deleted 1 instance and")
	require.Empty(t, cloud.Resources())
}
