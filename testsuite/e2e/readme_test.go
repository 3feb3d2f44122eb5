package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestReadme_StartsProxiesByAPIAndByTemporalCLI(t *testing.T) {
	t.Parallel()
	r := fleettest.NewReader(t, "README.md")
	dev := r.MakeRun()
	require.Equal(t, 2, fleettest.CountExits(r.RunNext("Proxy-Status")))

	r.Next("make install") // the suite install runs that
	require.Contains(t, r.RunNext("-X PUT"), `"phase":"Running"`)
	require.Contains(t, r.RunNext("temporal workflow start"), "proxy/default/by-cli")

	discover := r.Next("/v1/discovery").Commands()
	for _, port := range []string{"3130", "3131"} {
		endpoint := regexp.MustCompile(`http://[\d.]+:` + r.Ports.Replace(port) + `\n`)
		var proxy string
		dev.WaitUntil(func() bool {
			proxy = strings.TrimSpace(endpoint.FindString(r.Shell(discover)))
			return proxy != ""
		})
		require.Contains(t, fleettest.Fetch(t, proxy, r.URL+"/healthz", nil), "ok")
	}

	dev.Interrupt()
	r.CLI("dev", "clean")
	require.Empty(t, r.Instances())
}
