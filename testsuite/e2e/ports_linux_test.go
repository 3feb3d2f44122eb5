package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// The test finds the ports by itself, and each must refuse in so many words. A new port therefore fails it, whatever
// its protocol, until it has a guard that the stranger can recognise.
func TestPorts_AllRefuseAStranger(t *testing.T) {
	t.Parallel()
	// Each has the gateway, the API, the metrics, the echo target, a proxy, and six ports for Temporal and its UI.
	const leastPorts = 11
	for name, start := range map[string]func(*testing.T) (*fleettest.Env, *fleettest.Process){
		"dev": func(t *testing.T) (*fleettest.Env, *fleettest.Process) {
			f := fleettest.NewDev(t)
			return f, f.StartDev()
		},
		// A run has all the ports of "up", and one of its own.
		"run": func(t *testing.T) (*fleettest.Env, *fleettest.Process) {
			f := fleettest.NewFolder(t, "--provider", "local")
			cmd := f.Command("egressfleet", "run", "--", "sh", "-c", "echo the command runs; cat")
			stdin, err := cmd.StdinPipe()
			require.NoError(t, err)
			run := fleettest.Start(t, cmd)
			t.Cleanup(func() {
				_ = stdin.Close()
				_ = run.Wait()
			})
			run.WaitUntil(func() bool { return strings.Contains(run.Log.String(), "the command runs\n") })
			return f.Env, run
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, fleet := start(t)
			site := testsite.Start(t, testsite.Options{}).Plain.URL
			ports := listeningPorts(t, fleet.PID())
			require.GreaterOrEqual(t, len(ports), leastPorts, ports)

			for kind, s := range strangers(t) {
				for _, port := range ports {
					what := fmt.Sprintf("%s at %s", kind, port)
					answers := s.tryEverything(t.Context(), port, site)
					switch int(port.Port()) {
					case f.MetricsPort:
						require.Equal(t, []string{"GET /metrics"}, answers.served, what)
					case f.EchoPort: // it tells each client that client's own address
						require.Empty(t, answers.served, what)
					default:
						require.Empty(t, answers.served, what)
						require.NotEmpty(t, answers.refused, "%s has refused nothing", what)
					}
				}
				require.Equal(t, http.StatusOK, s.status(t.Context(), fleettest.LocalURL(f.APIPort)+"/healthz", nil), kind)
			}
		})
	}
}

func temporalAddress(f *fleettest.Env) string {
	var running struct{ Temporal string }
	require.NoError(f.T, json.Unmarshal([]byte(f.Read("state/running.json")), &running))
	return running.Temporal
}

func TestTemporal_TellsAStrangerWhyItRefuses(t *testing.T) {
	t.Parallel()
	f := fleettest.NewSupervised(t)
	f.Start()
	temporal := temporalAddress(f.Env)
	workflows := f.Up.WebUI() + "/api/v1/namespaces/default/workflows"
	require.Contains(t, f.Run(fleettest.TemporalProgram, "workflow", "list", "--address", temporal), "pool/default")

	for kind, s := range strangers(t) {
		err := s.listNamespaces(t.Context(), netip.MustParseAddrPort(temporal))
		require.ErrorContains(t, err, "this port serves only the user", kind)

		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, workflows, nil)
		require.NoError(t, err)
		request.Header.Set("Sec-Fetch-Site", "same-origin")
		for token, want := range map[string]string{"": "log in", strings.TrimSpace(f.Read("token")): "pool/default"} {
			request.SetBasicAuth("admin", token)
			response, err := s.client(nil).Do(request)
			require.NoError(t, err)
			body, err := io.ReadAll(response.Body)
			require.NoError(t, err)
			require.Contains(t, string(body), want, kind)
		}
	}
}

func TestFleet_SendsNothingToAnotherUsersServerOnTemporalsPort(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can act as another user")
	}
	f := fleettest.NewSupervised(t)
	f.Start()
	temporal := temporalAddress(f.Env)

	f.Install(fleettest.TemporalProgram, "exit 1")
	f.ExpectOutput("Temporal ", func() { f.Signal(fleettest.TemporalProgram, syscall.SIGKILL) })
	impostor := listenAsOtherUser(t, temporal)
	require.Contains(t, f.CLIFails("get"), "belongs to the user 41002")
	out, err := f.TryRun(fleettest.WorkerProgram, "replay")
	require.Error(t, err)
	require.Contains(t, out, "belongs to the user 41002")
	f.Up.WaitUntil(func() bool { return strings.Contains(f.Read("state/log/worker.log"), "belongs to the user 41002") })
	require.Zero(t, impostor.received.Load())

	require.NoError(t, impostor.Close())
	f.ExpectOutput("Temporal is running again", func() { f.Install(fleettest.TemporalProgram, "") })
	f.CLIAfterRestart("scale", "default", "--replicas", "3", "--wait")
}
