package e2e

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// startFakeCompute runs gcefaked until the test ends and returns its address.
func startFakeCompute(t *testing.T) string {
	t.Helper()
	address := fmt.Sprintf("127.0.0.1:%d", fleettest.Port(t))
	cmd := exec.Command(filepath.Join(fleettest.Programs(), "gcefaked"), "-listen", address, "-task", "200ms")
	fleettest.Start(t, cmd).WaitUntil(func() bool { return fleettest.Listening(address) })
	return address
}

// loseDatabase restarts the worker against a new, empty Temporal server.
func loseDatabase(f *fleettest.Env) {
	f.T.Helper()
	f.Worker.Kill()
	require.NoError(f.T, f.Server.Stop())
	f.StartTemporal()
	f.StartWorker()
}

// identities returns the UID and provider ID of each running proxy.
func identities(f *fleettest.Env) map[string]string {
	byName := map[string]string{}
	for _, p := range f.List() {
		if p.Status.Phase == v1.PhaseRunning {
			byName[p.Metadata.Name] = p.Metadata.UID + " " + p.Status.ProviderID
		}
	}
	return byName
}

// Follows docs/runbooks/lost-database.md with two provider types.
func TestAdopt_RecoversFromLostDatabase(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.Write("providers.yaml", f.Read("providers.yaml")+fmt.Sprintf("- name: gcp\n  type: gcp\n"+
		"  gcp: {project: example-proj, zones: [us-central1-a, us-central1-b], endpoint: \"http://%s\", "+
		"insecureNoAuthentication: true, "+
		"image: ubuntu-os-cloud/family/ubuntu-2404-lts-amd64}\n", startFakeCompute(t)))
	f.StartWorker()
	const secret = "#cloud-config\npassword: hunter2\n"
	cloud := v1.ProxySpec{
		Provider: "gcp", Port: 3128, Placement: v1.Placement{Zone: "us-central1-b", MachineType: "e2-small"},
		CloudInit: v1.CloudInit{Inline: secret},
	}
	for name, s := range map[string]v1.ProxySpec{"a": spec, "b": spec, "c": cloud} {
		f.Create(name, s)
	}
	for _, name := range []string{"a", "b", "c"} {
		f.WaitRunning(name)
	}
	before, processes := identities(f), f.Instances()

	loseDatabase(f)
	require.Empty(t, f.List())
	require.Contains(t, f.CLI("adopt"), "nothing was adopted; pass --yes to adopt these 3")
	require.Empty(t, f.List())
	out := f.CLI("adopt", "--yes")
	require.Contains(t, out, "adopted  default/c")
	require.NotContains(t, out, "hunter2")
	fleettest.Eventually(t, func() bool { return len(identities(f)) == 3 })
	require.Equal(t, before, identities(f))
	require.Equal(t, processes, f.Instances())
	require.Contains(t, f.CLI("explain", "c"), v1.ReasonCloudInitUnknown)
	require.Contains(t, f.CLI("adopt", "--yes"), "local     2       2      0", "a second run adopts nothing")

	spec, err := json.Marshal(v1.Proxy{Metadata: v1.Metadata{Namespace: "default", Name: "c"}, Spec: cloud})
	require.NoError(t, err)
	f.Write("c.json", string(spec))
	f.CLI("apply", "-f", f.Path("c.json"))
	fleettest.Eventually(t, func() bool {
		p := f.Get("c")
		_, adopted := p.Status.Condition(v1.ConditionAdopted)
		return !adopted && p.Status.ObservedGeneration == p.Metadata.Generation
	})
	f.WaitRunning("c")
	require.Equal(t, before["c"], identities(f)["c"], "applying the original spec must not replace the instance")
	require.NotContains(t, f.Worker.Log.String(), "hunter2")
	deleteAll(f)
}
