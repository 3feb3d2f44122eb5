package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
	"github.com/egressfleet/egressfleet/testsuite/integration/guides"
)

// labOnly maps provider types that have no fake backend to the target that tests them in full.
var labOnly = map[string]string{"kvm": "make test-integration-kvm"}

// backends holds, per provider type, a function that starts a backend and points the sample at
// it.
var backends = map[string]func(w *world, sample string) string{
	"local":      func(_ *world, sample string) string { return sample },
	"gcp":        fakeCompute,
	"kubernetes": apiServer,
}

func fakeCompute(w *world, sample string) string {
	const line = "      # endpoint: "
	require.Contains(w.t, sample, line)
	cloud := gcefake.Start(w.t, gcefake.Options{Pace: gcefake.Pace{Pending: tick, Running: tick, Staging: tick}})
	return strings.Replace(sample, line,
		"      endpoint: "+cloud.URL+"\n      insecureNoAuthentication: true\n"+line, 1)
}

// apiServer starts a fake API server that grants the shipped Role.
func apiServer(w *world, sample string) string {
	const block = "    kubernetes:\n"
	require.Contains(w.t, sample, block)
	path := filepath.Join(w.dir, "kubeconfig")
	server := kubeapi.New(w.t, kubeapi.Rules(w.t, "../../deploy/kubernetes/rbac.yaml", "e2e"))
	server.WriteKubeconfig(w.t, path, kubeapi.Token)
	return strings.Replace(sample, block, block+"      kubeconfig: "+path+"\n", 1)
}

func TestSamples_WorkForEveryProviderType(t *testing.T) {
	t.Parallel()
	root, err := devserver.Root()
	require.NoError(t, err)
	for _, f := range all.Factories() {
		t.Run(f.Type(), func(t *testing.T) {
			t.Parallel()
			if lab, ok := labOnly[f.Type()]; ok {
				checkSampleLoads(t, root, f.Type(), lab)
				return
			}
			start := backends[f.Type()]
			require.NotNil(t, start, "add provider type %q to backends",
				f.Type())
			w := newWorld(t)
			sample, err := os.ReadFile(guides.Sample(root, f.Type(), guides.SampleProviders))
			require.NoError(t, err)
			w.write("providers.yaml", start(w, string(sample)))
			w.start()
			w.starter("apply", "-f", guides.Sample(root, f.Type(), guides.SampleProxy))
			var proxies []v1.Proxy
			require.Eventually(t, func() bool { proxies = w.list(); return len(proxies) == 1 }, soon, tick)
			w.running(proxies[0].Metadata.Name)
			w.deleteAll()
		})
	}
}

// checkSampleLoads applies a sample without a backend and expects a transient error.
func checkSampleLoads(t *testing.T, root, typ, lab string) {
	t.Helper()
	t.Logf("%s instances are tested by %s", typ, lab)
	w := newWorld(t)
	sample, err := os.ReadFile(guides.Sample(root, typ, guides.SampleProviders))
	require.NoError(t, err)
	w.write("providers.yaml", string(sample))
	w.start()
	w.starter("apply", "-f", guides.Sample(root, typ, guides.SampleProxy))
	require.Eventually(t, func() bool {
		proxies := w.list()
		if len(proxies) != 1 {
			return false
		}
		c, ok := proxies[0].Status.Condition(v1.ConditionProvisioned)
		return ok && c.Reason == v1.ReasonTransientError
	}, soon, tick)
	name := w.list()[0].Metadata.Name
	w.starter("delete", name, "--skip-cleanup", "--reason", "the sample has no machines")
	require.Eventually(t, func() bool { return len(w.list()) == 0 }, soon, tick)
}
