//go:build tools

package stockproxies

import (
	"net"
	"os/exec"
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

// podSquid returns the squid.conf that the kubernetes provider generates to allow only client.
func podSquid(t *testing.T) string {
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
		Name: providers.NameFromUID("u"), UID: "u", Installation: installation, Port: 3128,
	})
	require.NoError(t, err)
	text := server.Pods(t)[0].Annotations["proxy-operator-squid.conf"]
	require.Contains(t, text, "\nhttp_access deny all\n")
	return text
}

// startPodSquid runs squid with conf on a new loopback address.
func startPodSquid(t *testing.T, conf string) probe.Proxy {
	t.Helper()
	dir, listen := readableDir(t), listenAddress(t)
	require.Contains(t, conf, "http_port 3128\n")
	file := write(t, filepath.Join(dir, "squid.conf"), strings.Replace(conf, "http_port 3128", "http_port "+listen, 1))
	host, port, err := net.SplitHostPort(listen)
	require.NoError(t, err)
	// Unlike in a Pod, squid needs a unique service name for its shared memory.
	service := "pod" + strings.ReplaceAll(host, ".", "x") + "x" + port
	return start(t, listen, binary(t, "squid"), "-N", "-d", "1", "-n", service, "-f", file)
}

func TestPodSquid_ConfigParsesCleanly(t *testing.T) {
	t.Parallel()
	file := write(t, filepath.Join(readableDir(t), "squid.conf"), podSquid(t))
	out, err := exec.Command(binary(t, "squid"), "-k", "parse", "-f", file).CombinedOutput()
	require.NoError(t, err, string(out))
	// Via is disabled on purpose, because it reveals the proxy to targets.
	text := strings.Replace(string(out), "WARNING: HTTP requires the use of Via", "", 1)
	for _, word := range []string{"WARNING", "ERROR", "FATAL", "Bungled"} {
		require.NotContains(t, text, word)
	}
}

func TestPodSquid_ServesOnlyAllowedClients(t *testing.T) {
	t.Parallel()
	conf := podSquid(t)
	good := target(t, address(), 443)
	closed := startPodSquid(t, conf)
	requireVerdict(t, v1.ReasonRefused, proberFrom(client).Probe(t.Context(), good, closed)) // loopback targets are denied

	const loopback = "acl denied_targets dst 127.0.0.0/8\n"
	require.Contains(t, conf, loopback)
	proxy := startPodSquid(t, strings.Replace(conf, loopback, "", 1)) // allow the test's targets
	requireVerdict(t, v1.ReasonHealthy, proberFrom(client).Probe(t.Context(), good, proxy))
	requireVerdict(t, v1.ReasonRefused, proberFrom(outsider).Probe(t.Context(), good, proxy))
	requireOnlyWebPorts(t, proxy)
}
