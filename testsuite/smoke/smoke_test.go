// Package smoke runs the product's main job once on the real programs. It is the only system test in `make test`, so
// keep it short; others belong in testsuite/e2e.
package smoke

import (
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

func TestFleet_CarriesRequestsFromInitToDown(t *testing.T) {
	devserver.Need(t)
	site := testsite.Start(t, testsite.Options{})

	env := fleettest.New(t)
	env.Bin = t.TempDir()
	require.NoError(t, fleettest.Install(t.Context(), env.Bin))
	env.ConfigureDev()
	env.InstanceDir = env.Path("state/instances")
	gatewayPort := fleettest.Port(t)
	env.Setenv("EGRESSFLEET_GATEWAY_PORT", gatewayPort)

	env.Run("egressfleet", "init", "--provider", "local")
	env.AllowLoopback("egressfleet.yaml")
	freePort := fmt.Sprintf("port: %d", fleettest.Port(t))
	env.Edit("pool.yaml", "port: 3128", freePort)
	up := env.StartFleet("up")
	replicas := 1
	if runtime.GOOS == "linux" { // other systems have only one loopback address
		replicas = 2
	}
	require.Len(t, env.Instances(), replicas)
	// The header of an SQLite file has its page size, and then two bytes that are 2 if it has a write-ahead log.
	require.Equal(t, "\x04\x00\x02\x02", env.Read("state/temporal.db")[16:20], "Temporal has applied both pragmas")

	gateway := fmt.Sprintf("http://pool-default:%s@127.0.0.1:%d", strings.TrimSpace(env.Read("token")), gatewayPort)
	exit := fleettest.Fetch(t, gateway, site.Plain.URL, nil)
	require.Contains(t, env.Run("egressfleet", "get", "-o", "json"), `"`+exit+`"`, "the site sees a proxy's address")

	require.Equal(t, http.StatusUnauthorized, fleettest.StatusThrough(t, gateway, up.WebUI()),
		"a proxy runs as the owner, but does not count as the owner")

	require.Contains(t, env.RunWithoutPages("--", "sh", "-c", "echo $https_proxy"), "http://127.0.0.1:")

	resumed := []string{"run", "--resume", "1h", "--no-proxy", "", "--", "sh", "-c", `curl -fsS $0 && test -e whole`}
	resumed = append(resumed, site.Plain.URL+"/resumed")
	env.CLIFails(resumed...)
	env.Write("whole", "")
	require.Contains(t, env.CLI(resumed...), "Resumed: 1 answer from disk")
	require.Equal(t, 1, testsite.CountBy(site.Visits(), testsite.ByPath)["/resumed"])

	env.RequireDeclaredState()

	env.Run("egressfleet", "down")
	require.NoError(t, up.Wait())
	require.Empty(t, env.Instances())
}
