//go:build integration && linux

package kubernetes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
)

// fixture is the built worker with a provider for a real cluster.
type fixture struct{ *fleettest.Env }

// The content of the secret proxy/login.
const proxyUser, proxyPassword = "Crawler", "s3nt1nel:x"

const providersFile = `providers:
- name: kubernetes
  type: kubernetes
  kubernetes:
    kubeconfig: %s
    namespace: %s
    image: %s
    clusterRanges: [%s, %s]
`

func newFixture(t *testing.T, c *kubelab.Cluster, namespace string) *fixture {
	t.Helper()
	f := &fixture{fleettest.New(t)}
	f.RetryLimit, f.WaitTimeout = timeout, timeout
	require.NoError(t, kubelab.WriteKubeconfig(f.Path("kubeconfig"), c.Config(user)))
	f.Write("providers.yaml", fmt.Sprintf(providersFile, f.Path("kubeconfig"), namespace, kubelab.SquidImage,
		kubelab.NodeRange, kubelab.PodRange))
	f.WriteConfig(installation, "steadyPoll: 1s\n")
	f.Setenv("EGRESSFLEET_SECRET_PROXY_LOGIN", proxyUser+":"+proxyPassword)
	f.StartTemporal()
	f.StartWorker()
	return f
}

func (f *fixture) apply(name string, placement v1.Placement) {
	f.T.Helper()
	f.applySpec(name, v1.ProxySpec{Provider: providerName, Port: proxyPort, Placement: placement})
}

func (f *fixture) applySpec(name string, spec v1.ProxySpec) {
	f.T.Helper()
	f.Create(name, spec)
}

// remove deletes proxies and waits until they are gone.
func (f *fixture) remove(names ...string) {
	f.T.Helper()
	for _, name := range names {
		f.Delete(name)
	}
	for _, name := range names {
		f.WaitGone(name)
	}
}

// reasons returns the reasons of a proxy's events, oldest first.
func (f *fixture) reasons(name string) (all []string) {
	f.T.Helper()
	body := f.Expect(http.StatusOK, http.MethodGet, fleettest.ProxyPath(name)+"/timeline", nil)
	var list struct{ Items []v1.Event }
	require.NoError(f.T, json.Unmarshal(body, &list))
	for _, e := range list.Items {
		all = append(all, e.Reason)
	}
	return all
}
