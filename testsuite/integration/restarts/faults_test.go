//go:build tools

package restarts

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

func TestNeverStops_KeepsTheOldProcessesIfNewOnesFail(t *testing.T) {
	t.Parallel()
	f := fleettest.NewSupervised(t)
	f.Start()
	site := testsite.Hello(t).Plain
	first, settings := f.PID(fleettest.WorkerProgram), f.Read("egressfleet.yaml")
	for problem, edit := range map[string][2]string{
		"egressfleet.yaml:":        {"secretsDir:", "secretDir:"},
		"api.tokensFile":           {"tokens.yaml", "missing.yaml"},
		"would lose track":         {"installation: ", "installation: other-"},
		"gateway cannot listen on": {"  host: 127.0.0.1 #", "  host: 192.0.2.1 #"},
	} {
		f.Edit("egressfleet.yaml", edit[0], edit[1])
		require.Regexp(t, "(?s)runs as before.*"+problem, f.CLIFails("restart"))
		f.Write("egressfleet.yaml", settings)
	}
	f.Install(fleettest.WorkerProgram, "echo a broken release; exit 3")
	require.Regexp(t, "(?s)exit status 3.*a broken release", f.CLIFails("restart"))
	f.Install(fleettest.TemporalProgram, "echo a broken server; exit 4")
	require.Regexp(t, "(?s)runs as before.*exit status 4.*a broken server", f.CLIFails("restart"))

	require.NoError(t, syscall.Kill(first, 0))
	require.Contains(t, f.CLI("get", "pools"), "2/2")
	require.Contains(t, fleettest.FetchSite(t, f.PoolURL(f.Read("token")), site), "hello")
	require.NotContains(t, f.Read("state/log/worker.log"), "handing over")
}

func TestNeverStops_RunsDespiteDocumentsThatCannotBeApplied(t *testing.T) {
	t.Parallel()
	f := fleettest.NewSupervised(t)
	site := testsite.Hello(t).Plain
	pool := f.Read("pool.yaml")
	proxy := fmt.Sprintf("metadata: {name: one}\nspec: {provider: local, port: %d}\n---\n", fleettest.Port(t))
	f.Write("pool.yaml", proxy+pool)
	f.Start()
	f.Up.Interrupt()

	f.Edit("pool.yaml", "provider: local", "provider: other") // which cannot change
	f.Edit("pool.yaml", "replicas: 2", "replicas: 3")
	for range 2 {
		f.Start()
		require.Regexp(t, "not applied: .*one: spec.provider", f.Up.Log.String())
		require.Contains(t, f.CLI("get", "pools"), "3/3")
		f.Up.Interrupt()
	}

	f.Write("pool.yaml", pool+"  typo: 1\n")
	f.Start()
	f.WaitOutput("The edited pool.yaml is invalid")
	require.Contains(t, fleettest.FetchSite(t, f.PoolURL(f.Read("token")), site), "hello")
}

func TestNeverStops_FollowsTheFilesThatTheSettingsName(t *testing.T) {
	t.Parallel()
	f := fleettest.NewSupervised(t)
	f.CLI("ca", "create")
	const intercept = "\n  intercept: {certificate: ca.crt, key: ca.key}"
	f.Edit("egressfleet.yaml", "  port: 8888", "  port: 8888"+intercept)
	f.Start()
	site := testsite.Hello(t).Plain

	vendor := httptest.NewServer(http.NotFoundHandler())
	defer vendor.Close()
	f.Write("other.yaml", f.Read("tokens.yaml"))
	f.Edit("egressfleet.yaml", "tokens.yaml", "other.yaml")
	f.Edit("egressfleet.yaml", "  port: 8888", "  port: 8888\n  upstreamsURL: "+vendor.URL)
	f.ExpectOutput("The list of upstreams cannot be loaded", func() { f.CLI("restart") })
	token, err := f.Command("egressfleet", "token", "create", "new", "--scope", "gateway").Output()
	require.NoError(t, err)
	require.Contains(t, fleettest.FetchSite(t, f.PoolURL(string(token)), site), "hello")

	for file, report := range map[string]string{
		"other.yaml":     "WARNING: The edited tokens file",
		"providers.yaml": "WARNING: The edited providers file",
	} {
		valid := f.Read(file)
		f.ExpectOutput(report, func() { f.Write(file, "x: [") })
		f.Write(file, valid)
	}

	require.NoError(t, os.Remove(f.Path("ca.crt")))
	f.ExpectOutput("ca.crt", func() { f.Signal(fleettest.WorkerProgram, syscall.SIGKILL) })
	f.Edit("egressfleet.yaml", intercept, "")
	require.Contains(t, fleettest.FetchSite(t, f.PoolURL(string(token)), site), "hello")
}
