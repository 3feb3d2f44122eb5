//go:build tools

package stockproxies

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

// podAnnotations returns the annotations of the kubernetes provider's Pod, which allows only client.
func podAnnotations(t *testing.T, login providers.Login) map[string]string {
	t.Helper()
	const installation = "test"
	server := kubeapi.New(t, kubeapi.Rules(t, "../../../deploy/kubernetes/rbac.yaml", installation))
	path := filepath.Join(t.TempDir(), "kubeconfig")
	server.WriteKubeconfig(t, path, kubeapi.Token)
	p, err := kubernetes.New(t.Context(), "kubernetes", installation, kubernetes.Config{
		Kubeconfig: path, Namespace: "egress", AllowedClients: []string{client + "/32"},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	_, err = p.Create(t.Context(), providers.CreateRequest{
		Name: providers.NameFromUID("u"), UID: "u", Installation: installation, Port: 3128, Login: login,
	})
	require.NoError(t, err)
	return server.Pods(t)[0].Annotations
}

func TestPodSquid_RequiresLogin(t *testing.T) {
	t.Parallel()
	const user, password = "Crawl er@shop", `sentinel: %41+"ü\$`
	files := podAnnotations(t, providers.Login{User: user, Password: password})
	proxy := startPodSquid(t, strings.NewReplacer(
		"/etc/egressfleet/htpasswd", write(t, filepath.Join(readableDir(t), "htpasswd"), files["proxy-operator-htpasswd"]),
		"acl denied_targets dst 127.0.0.0/8\n", "", // allow the test's targets
	).Replace(files["proxy-operator-squid.conf"]))
	good, other := target(t, address(), 443), target(t, address(), 25)
	loggedIn := withAuth(t, proxy, user+":"+password)

	// More first requests at once than the helper's queue holds.
	jobs := make([]probe.Job, 100)
	for i := range jobs {
		jobs[i] = probe.Job{Proxy: loggedIn, Target: good}
	}
	for _, r := range proberFrom(client).Batch(t.Context(), jobs, nil) {
		requireVerdict(t, v1.ReasonHealthy, r.Verdict)
	}
	for _, wrong := range []probe.Proxy{
		proxy, withAuth(t, proxy, user+":"), withAuth(t, proxy, user+":sentinel"), withAuth(t, proxy, "other:"+password),
	} {
		requireVerdict(t, v1.ReasonAuthRequired, proberFrom(client).Probe(t.Context(), good, wrong))
		requireVerdict(t, v1.ReasonHealthy, proberFrom(client).Probe(t.Context(), good, loggedIn))
	}
	requireVerdict(t, v1.ReasonRefused, proberFrom(outsider).Probe(t.Context(), good, loggedIn))
	requireVerdict(t, v1.ReasonRefused, proberFrom(client).Probe(t.Context(), other, loggedIn))
}
