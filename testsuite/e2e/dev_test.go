package e2e

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// curlExample returns the proxy and URL of the curl command that `egressfleet dev` prints.
func curlExample(t *testing.T, dev *fleettest.Process) (proxy, url string) {
	t.Helper()
	match := regexp.MustCompile(`curl .*-x (http://\S+) (http://\S+)`).FindStringSubmatch(dev.Log.String())
	require.NotNil(t, match, "no curl example in the output")
	return match[1], match[2]
}

func TestDev_KeepsInstancesAcrossRestart(t *testing.T) {
	t.Parallel()
	f := newDevFixture(t)
	dev := f.StartDev()
	proxy, url := curlExample(t, dev)
	require.Contains(t, fleettest.Fetch(t, proxy, url, nil), "ok")
	f.requireNoRebinding(dev.Log.String())
	endpoints := f.Endpoints()
	instances := f.Instances()
	require.Len(t, instances, 4, "two proxies and two members")
	pool := regexp.MustCompile(`(?m)^Pool +(http://pool-sample:x@\S+)$`).FindStringSubmatch(dev.Log.String())
	require.NotNil(t, pool, "no gateway URL for the Pool in the output")
	require.Contains(t, fleettest.Fetch(t, pool[1], url, nil), "ok")
	require.Contains(t, f.starterFails("dev"), f.Path("dev"), "a second run names the locked directory")

	dev.Interrupt()
	require.Equal(t, instances, f.Instances())

	dev = f.StartDev()
	require.Equal(t, instances, f.Instances())
	proxyAfter, _ := curlExample(t, dev)
	require.Equal(t, proxy, proxyAfter)
	require.Equal(t, endpoints, f.Endpoints())

	f.starter("delete", "sample-a", "--force", "--wait")
	f.starter("delete", "pool", "sample", "--force", "--wait")
	dev.Interrupt()
	dev = f.StartDev()
	require.Len(t, f.Instances(), 1, "deleted samples must not return")
	require.NotContains(t, dev.Log.String(), "pool-sample")
	dev.Interrupt()

	f.starter("dev", "clean")
	require.Empty(t, f.Instances())
	require.NoDirExists(t, f.Path("dev"))
}

func TestDev_NamesVariableOfBusyPort(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(fleettest.Port(t))
	listener, err := net.Listen("tcp", "127.0.0.1:"+port)
	require.NoError(t, err)
	defer listener.Close()
	for _, variable := range []string{"EGRESSFLEET_API_PORT", "EGRESSFLEET_GATEWAY_PORT"} {
		f := newDevFixture(t)
		f.Setenv(variable, port)
		out := f.starterFails("dev")
		require.Contains(t, out, port)
		require.Contains(t, out, variable)
	}
}

func TestDevClean_DeletesInstancesOfOwnProviders(t *testing.T) {
	t.Parallel()
	f := newDevFixture(t)
	f.InstanceDir = f.Path("instances") // outside the state directory
	f.writeProviders("mine")
	proxies := f.Write("proxies.yaml",
		fmt.Sprintf("metadata: {name: a}\nspec: {provider: mine, port: %d}", fleettest.Port(t)))
	f.StartDev("--providers", f.Path("providers.yaml"), "--proxies", proxies).Interrupt()
	require.Len(t, f.Instances(), 1)
	require.NoError(t, os.Remove(f.Path("providers.yaml")))

	f.starter("dev", "clean")
	require.Empty(t, f.Instances())
	require.NoDirExists(t, f.Path("dev"))
}

func TestDevClean_DeletesInstancesOfProviderAddedDuringRun(t *testing.T) {
	t.Parallel()
	f := newDevFixture(t)
	f.InstanceDir = f.Path("instances")
	f.writeProviders("first")
	manifest := func(name string) string {
		return f.Write(name+".yaml",
			fmt.Sprintf("metadata: {name: %s}\nspec: {provider: %[1]s, port: %d}", name, fleettest.Port(t)))
	}
	dev := f.StartDev("--providers", f.Path("providers.yaml"), "--proxies", manifest("first"))
	f.writeProviders("first", "added")
	fleettest.Eventually(t, func() bool { return len(f.providers().Items) == 2 })
	f.starter("apply", "--wait", "-f", manifest("added"))
	f.writeProviders("first")
	dev.Interrupt()

	require.Contains(t, f.starter("dev", "clean"), "removed 2 instances")
	require.Empty(t, f.Instances())
}
