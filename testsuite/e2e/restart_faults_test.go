//go:build tools

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestNeverStops_KeepsTheOldProcessesIfNewOnesFail(t *testing.T) {
	t.Parallel()
	f := newSupervisedFleet(t)
	f.start()
	site := startSite(t, false)
	first, settings := f.pid(workerProgram), f.Read("egressfleet.yaml")
	for problem, edit := range map[string][2]string{
		"egressfleet.yaml:":        {"secretsDir:", "secretDir:"},
		"api.tokensFile":           {"tokens.yaml", "missing.yaml"},
		"would lose track":         {"installation: ", "installation: other-"},
		"gateway cannot listen on": {"  host: 127.0.0.1 #", "  host: 192.0.2.1 #"},
	} {
		f.edit("egressfleet.yaml", edit[0], edit[1])
		require.Regexp(t, "(?s)runs as before.*"+problem, f.starterFails("restart"))
		f.Write("egressfleet.yaml", settings)
	}
	f.install(workerProgram, "echo a broken release; exit 3")
	require.Regexp(t, "(?s)exit status 3.*a broken release", f.starterFails("restart"))
	f.install(temporalProgram, "echo a broken server; exit 4")
	require.Regexp(t, "(?s)runs as before.*exit status 4.*a broken server", f.starterFails("restart"))

	require.NoError(t, syscall.Kill(first, 0))
	require.Contains(t, f.starter("get", "pools"), "2/2")
	require.Contains(t, fetch(t, f.poolURL(f.Read("token")), site), "hello")
	require.NotContains(t, f.Read("state/log/worker.log"), "handing over")
}

func TestNeverStops_RunsDespiteDocumentsThatCannotBeApplied(t *testing.T) {
	t.Parallel()
	f := newSupervisedFleet(t)
	site := startSite(t, false)
	pool := f.Read("pool.yaml")
	proxy := fmt.Sprintf("metadata: {name: one}\nspec: {provider: local, port: %d}\n---\n", fleettest.Port(t))
	f.Write("pool.yaml", proxy+pool)
	f.start()
	f.up.Interrupt()

	f.edit("pool.yaml", "provider: local", "provider: other") // which cannot change
	f.edit("pool.yaml", "replicas: 2", "replicas: 3")
	for range 2 {
		f.start()
		require.Regexp(t, "not applied: .*one: spec.provider", f.up.Log.String())
		require.Contains(t, f.starter("get", "pools"), "3/3")
		f.up.Interrupt()
	}

	f.Write("pool.yaml", pool+"  typo: 1\n")
	f.start()
	require.Contains(t, f.up.Log.String(), "not applied: pool.yaml:")
	require.Contains(t, fetch(t, f.poolURL(f.Read("token")), site), "hello")
}

func TestNeverStops_FollowsTheFilesThatTheSettingsName(t *testing.T) {
	t.Parallel()
	f := newSupervisedFleet(t)
	f.starter("ca", "create")
	const intercept = "\n  intercept: {certificate: ca.crt, key: ca.key}"
	f.edit("egressfleet.yaml", "  port: 8888", "  port: 8888"+intercept)
	f.start()
	site := startSite(t, false)

	vendor := httptest.NewServer(http.NotFoundHandler())
	defer vendor.Close()
	f.Write("other.yaml", f.Read("tokens.yaml"))
	f.edit("egressfleet.yaml", "tokens.yaml", "other.yaml")
	f.edit("egressfleet.yaml", "  port: 8888", "  port: 8888\n  upstreamsURL: "+vendor.URL)
	f.expectOutput("cannot load the upstream list", func() { f.starter("restart") })
	token, err := f.Command("starter", "token", "create", "new", "--scope", "gateway").Output()
	require.NoError(t, err)
	require.Contains(t, fetch(t, f.poolURL(string(token)), site), "hello")

	for file, report := range map[string]string{
		"other.yaml":     "warning: cannot reload the tokens file",
		"providers.yaml": "warning: cannot reload the providers file",
	} {
		valid := f.Read(file)
		f.expectOutput(report, func() { f.Write(file, "x: [") })
		f.Write(file, valid)
	}

	require.NoError(t, os.Remove(f.Path("ca.crt")))
	f.expectOutput("ca.crt", func() { f.signal(workerProgram, syscall.SIGKILL) })
	f.edit("egressfleet.yaml", intercept, "")
	require.Contains(t, fetch(t, f.poolURL(string(token)), site), "hello")
}
