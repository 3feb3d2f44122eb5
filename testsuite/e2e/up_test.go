package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

func TestUp_RunsLocalFolderAcrossRestarts(t *testing.T) {
	t.Parallel()
	f := fleettest.NewFolder(t, "--provider", "local")
	f.Setenv("TEMPORAL_ADDRESS", "127.0.0.1:1") // another fleet's
	require.Contains(t, f.CLIFails("get"), "not running")
	up := f.StartFleet("up")
	token, site := f.Read("token"), testsite.Hello(t).Plain
	require.Contains(t, fleettest.FetchSite(t, f.PoolURL(token), site), "hello")
	require.Equal(t, http.StatusProxyAuthRequired, fleettest.StatusThrough(t, f.PoolURL("guess"), site.URL))
	require.Equal(t, http.StatusUnauthorized, f.Status("/v1/proxies"))
	require.Len(t, f.Instances(), 2, "the Pool's members and no sample")
	require.Contains(t, f.CLI("providers"), "local")
	require.Contains(t, f.Read("state/running.json"), `"installation":"`, "commands check who answers")
	require.Contains(t, f.CLIFails("up"), "in use")
	requireNoRebinding(f.Env, up)
	f.CLI("scale", "default", "--replicas", "3", "--wait")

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
	require.Contains(t, f.CLI("get", "pools"), "3/3", "an unchanged file does not undo the scaling")
	require.Equal(t, instances, f.Instances())

	f.CLI("down")
	require.NoError(t, up.Wait())
	require.Empty(t, f.Instances())
	require.NoFileExists(t, f.Path("state/temporal.db"))
	require.FileExists(t, f.Path("pool.yaml"))
}

func TestUp_CreatesNoSecondSetAfterLosingState(t *testing.T) {
	t.Parallel()
	f := fleettest.NewFolder(t, "--provider", "local")
	f.StartFleet("up").Interrupt()
	instances := f.Instances()
	databases, err := filepath.Glob(f.Path("state/temporal.db*"))
	require.NoError(t, err)
	for _, name := range databases {
		require.NoError(t, os.Remove(name))
	}

	up := f.StartFleet("up")
	require.Contains(t, up.Log.String(), "adopt --yes")
	f.CLI("adopt", "--yes")
	f.CLI("apply", "-f", "pool.yaml", "--wait")
	require.Equal(t, instances, f.Instances())
}

func TestUp_ProbesCloudProxiesAndDownLeavesNothing(t *testing.T) {
	t.Parallel()
	target := testsite.Hello(t).Secure
	f := fleettest.NewFolder(t, "--provider", "gcp", "--health-target", target.Listener.Addr().String())
	f.Trust(target)
	cloud := fmt.Sprintf("127.0.0.1:%d", fleettest.Port(t))
	fleettest.Start(t, f.Command("gcefaked", "-guests", "-listen", cloud, "-task", "200ms")).
		WaitUntil(func() bool { return fleettest.Listening(cloud) })
	f.Edit("providers.yaml", "[auto]", "[127.0.0.0/8]")
	f.Edit("providers.yaml", "project: CHANGE-ME",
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
		return strings.Count(f.CLI("get", "-o", "json"), `"reason": "Healthy"`) == 2
	})
	up.Interrupt()
	require.Regexp(t, `billed.*\n( +gcp +zones/\S+ +default/default-\S+ +\S+\n){2}`, up.Log.String())
	require.Contains(t, resources(), "proxy-")
	require.Contains(t, resources(), "egressfleet-")

	require.NoError(t, os.Remove(f.Path("providers.yaml")))
	require.Contains(t, f.CLI("down"), "deleted 2 instances")
	require.NotRegexp(t, "proxy-|egressfleet-", resources())
}

func TestDown_KeepsRecordsOfRemovedProviderUntilItReturns(t *testing.T) {
	t.Parallel()
	f := fleettest.NewFolder(t, "--provider", "local")
	cloud := hcloudfake.New(t, hcloudfake.Options{})
	up := f.StartFleet("up")
	local := f.Read("providers.yaml")
	f.Write("providers.yaml", local+cloud.Provider("cloud"))
	fleettest.Eventually(t, func() bool {
		out, _ := f.TryRun("egressfleet", "providers")
		return strings.Contains(out, "cloud")
	})
	f.CLI("apply", "--wait", "-f", f.Write("vm.yaml",
		"metadata: {name: vm}\nspec: {provider: cloud, port: 3128, healthCheck: {disabled: true}}"))
	fleettest.Eventually(t, func() bool { return strings.Count(f.CLI("get"), "Running") == 3 }) // the list lags
	restore := cloud.Reject(http.StatusUnauthorized, "unauthorized", "unable to authenticate")
	f.Write("providers.yaml", local)

	require.Contains(t, f.CLIFails("down", "--forget", "clod"), "use one of: cloud, local")
	require.Contains(t, f.CLI("get"), "vm", "a typo does not stop the fleet")

	out, err := f.TryRun("egressfleet", "down")
	require.ErrorContains(t, err, "exit status 1")
	require.Regexp(t, `(?s)"cloud" is unverified.*unable to authenticate.*default/vm.*down --forget cloud`, out)
	require.NoError(t, up.Wait())
	require.Empty(t, f.Instances())
	require.FileExists(t, f.Path("state/temporal.db"))

	restore()
	f.Write("state/temporal.db", "Temporal cannot open this")
	require.Contains(t, f.CLI("down"), "deleted 1 instance and")
	require.Empty(t, cloud.Resources())
}
