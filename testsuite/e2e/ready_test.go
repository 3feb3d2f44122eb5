package e2e

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testexit"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

func requireServes(t *testing.T, f fleettest.Folder) {
	t.Helper()
	proxy := "http://any:" + strings.TrimSpace(f.Read("token")) + "@" + f.GatewayAddress
	require.Contains(t, fleettest.FetchSite(t, proxy, testsite.Hello(t).Secure), "hello")
}

func TestUp_ServesAsSoonAsItIsReady(t *testing.T) {
	t.Parallel()
	for kind, instances := range map[string]int{"Pool": 2, "Proxy": 1} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			f := fleettest.NewFolder(t, "--provider", "local")
			f.Setenv("EGRESSFLEET_GATEWAY_WAKE_TIMEOUT", "1s") // a request that waits would hide a false "ready"
			if kind == "Proxy" {
				f.Write("pool.yaml", fmt.Sprintf("metadata: {name: one}\nspec: {provider: local, port: %d}", f.ProxyPort))
			}
			serveAndReboot := func() {
				t.Helper()
				up := f.StartFleet("up")
				requireServes(t, f)
				require.Len(t, f.Instances(), instances)
				up.Interrupt()
				for _, pids := range f.Instances() {
					for _, pid := range pids {
						require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
					}
				}
				fleettest.Eventually(t, func() bool { return len(f.Instances()) == 0 })
			}
			serveAndReboot()
			f.CLI("backup", "fleet.tar.gz")
			serveAndReboot()
			f.CLI("restore", "fleet.tar.gz")
			serveAndReboot()
		})
	}
}

func TestUp_IsReadyOnceAProxyOfItsListAnswers(t *testing.T) {
	t.Parallel()
	exit := &testexit.Stub{
		Address: fmt.Sprintf("127.0.0.1:%d", fleettest.Port(t)), Resolve: func(target string) string { return target },
	}
	f := fleettest.NewFolder(t, "--provider", "local")
	require.NoError(t, os.Remove(f.Path("pool.yaml")))
	f.Setenv("EGRESSFLEET_GATEWAY_UPSTREAMS_FILE", f.Write("list", exit.Address+"\n"))
	up := fleettest.Start(t, f.Command("egressfleet", "up"))
	t.Cleanup(func() { _ = up.Stop(os.Interrupt) }) // lets it stop its children
	up.WaitUntil(func() bool { return strings.Contains(up.Log.String(), "no exit has answered yet") })
	require.NotContains(t, up.Log.String(), "egressfleet is ready")

	require.NoError(t, exit.Start(t.Context()))
	up.WaitUntil(func() bool { return strings.Contains(up.Log.String(), "egressfleet is ready") })
	requireServes(t, f)
}
