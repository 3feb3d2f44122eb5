package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

// startFakeCompute runs gcefaked until the test ends and returns its address.
func startFakeCompute(t *testing.T) string {
	t.Helper()
	address := fmt.Sprintf("127.0.0.1:%d", freePort(t))
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "gcefaked"), "-listen", address, "-task", "200ms")
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	require.Eventually(t, func() bool {
		c, err := net.Dial("tcp", address)
		if err == nil {
			_ = c.Close()
		}
		return err == nil
	}, soon, tick)
	return address
}

// loseDatabase restarts the worker against a new, empty Temporal server.
func (w *world) loseDatabase() {
	w.t.Helper()
	w.kill()
	require.NoError(w.t, w.server.Stop())
	server, err := devserver.Start(w.t.Context())
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = server.Stop() })
	w.server = server
	w.start()
}

// identities returns the UID and provider ID of each running proxy.
func (w *world) identities() map[string]string {
	byName := map[string]string{}
	for _, p := range w.list() {
		if p.Status.Phase == v1.PhaseRunning {
			byName[p.Metadata.Name] = p.Metadata.UID + " " + p.Status.ProviderID
		}
	}
	return byName
}

// Follows docs/runbooks/lost-database.md with two provider types.
func TestAdopt_RecoversFromLostDatabase(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.write("providers.yaml", w.read("providers.yaml")+fmt.Sprintf("- name: gcp\n  type: gcp\n"+
		"  gcp: {project: example-proj, zones: [us-central1-a, us-central1-b], endpoint: \"http://%s\", "+
		"insecureNoAuthentication: true, "+
		"image: ubuntu-os-cloud/family/ubuntu-2404-lts-amd64}\n", startFakeCompute(t)))
	w.start()
	const secret = "#cloud-config\npassword: hunter2\n"
	cloud := v1.ProxySpec{
		Provider: "gcp", Port: 3128, Placement: v1.Placement{Zone: "us-central1-b", MachineType: "e2-small"},
		CloudInit: v1.CloudInit{Inline: secret},
	}
	for name, s := range map[string]v1.ProxySpec{"a": spec, "b": spec, "c": cloud} {
		status, body := w.put(name, s)
		require.Equal(t, http.StatusCreated, status, string(body))
	}
	for _, name := range []string{"a", "b", "c"} {
		w.running(name)
	}
	before, processes := w.identities(), w.processes()

	w.loseDatabase()
	require.Empty(t, w.list())
	require.Contains(t, w.starter("adopt"), "nothing was adopted; --yes adopts these, 3 in all")
	require.Empty(t, w.list())
	out := w.starter("adopt", "--yes")
	require.Contains(t, out, "adopted  default/c")
	require.NotContains(t, out, "hunter2")
	require.Eventually(t, func() bool { return len(w.identities()) == 3 }, soon, tick, "%s", w.log)
	require.Equal(t, before, w.identities())
	require.Equal(t, processes, w.processes())
	require.Contains(t, w.starter("explain", "c"), v1.ReasonCloudInitUnknown)
	require.Contains(t, w.starter("adopt", "--yes"), "local     2       2       0", "a second run adopts nothing")

	spec, err := json.Marshal(v1.Proxy{Metadata: v1.Metadata{Namespace: "default", Name: "c"}, Spec: cloud})
	require.NoError(t, err)
	w.write("c.json", string(spec))
	w.starter("apply", "-f", filepath.Join(w.dir, "c.json"))
	require.Eventually(t, func() bool {
		p := w.get("c")
		_, adopted := p.Status.Condition(v1.ConditionAdopted)
		return !adopted && p.Status.ObservedGeneration == p.Metadata.Generation
	}, soon, tick)
	w.running("c")
	require.Equal(t, before["c"], w.identities()["c"], "applying the original spec must not replace the instance")
	require.NotContains(t, w.log.String(), "hunter2")
	w.deleteAll()
}
