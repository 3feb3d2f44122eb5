//go:build integration && linux

package image

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// The names in docs/operations/helm.md and testdata/values.yaml.
const (
	releaseNamespace = "egressfleet"
	proxyNamespace   = "egress"
)

const adminToken, crawlerToken = "token-of-the-admin", "token-of-the-crawler"

// release is the chart on a cluster with one real node.
type release struct {
	t       *testing.T
	cluster *kubelab.Cluster
	node    *kubelab.Node
}

// newRelease prepares everything that the chart needs, without installing it.
func newRelease(t *testing.T) *release {
	t.Helper()
	startTemporal(t)
	cluster, err := kubelab.Start(t.Context(), kubelab.Options{
		Dir: t.TempDir(), Address: kubelab.HostAddress, Services: true,
	})
	require.NoError(t, err)
	t.Cleanup(cluster.Stop)
	node, err := cluster.StartNode(t.Context(), "node", "zone")
	require.NoError(t, err)
	t.Cleanup(node.Stop)

	r := &release{t: t, cluster: cluster, node: node}
	t.Cleanup(r.logPodsOnFailure)
	restricted := map[string]string{"pod-security.kubernetes.io/enforce": "restricted"}
	require.NoError(t, cluster.Namespace(t.Context(), releaseNamespace, restricted))
	require.NoError(t, cluster.Namespace(t.Context(), proxyNamespace, restricted))
	r.createSecret("site-ca", "ca.crt", string(testsite.CA(t).PEM))
	r.createSecret("egressfleet-api-tokens", "tokens.yaml", fmt.Sprintf(`tokens:
  - {name: admin, sha256: "%x", scopes: [admin]}
  - {name: crawler, sha256: "%x", scopes: [gateway]}
`, sha256.Sum256([]byte(adminToken)), sha256.Sum256([]byte(crawlerToken))))
	return r
}

func startTemporal(t *testing.T) {
	t.Helper()
	temporal, err := devserver.NewProcess(filepath.Join(t.TempDir(), "temporal.db"))
	require.NoError(t, err)
	// Pods cannot reach loopback, and the server does not work on one other address alone.
	temporal.Address = "0.0.0.0:7233"
	require.NoError(t, temporal.Start(t.Context()))
	t.Cleanup(func() { require.NoError(t, temporal.Stop(syscall.SIGKILL)) })
}

func (r *release) createSecret(name, key, value string) {
	r.t.Helper()
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, StringData: map[string]string{key: value}}
	_, err := r.cluster.Admin.CoreV1().Secrets(releaseNamespace).Create(r.t.Context(), secret, metav1.CreateOptions{})
	require.NoError(r.t, err)
}

// deploy installs or upgrades the chart with the image of a version, and waits until the new Pods are ready.
func (r *release) deploy(version string) {
	r.t.Helper()
	run(r.t, repoPath(r.t, "bin/helm"), "--kubeconfig", r.cluster.AdminFile(), "upgrade", "--install", "fleet",
		repoPath(r.t, "deploy/helm/egressfleet"), "-n", releaseNamespace, "-f", "testdata/values.yaml",
		"--set", "image.tag="+strings.TrimPrefix(version, "v"), "--wait", "--timeout", timeout.String())
}

// service returns the cluster IP and port of the release's Service "api" or "gateway".
func (r *release) service(name string) string {
	r.t.Helper()
	service, err := r.cluster.Admin.CoreV1().Services(releaseNamespace).
		Get(r.t.Context(), "fleet-egressfleet-"+name, metav1.GetOptions{})
	require.NoError(r.t, err)
	return net.JoinHostPort(service.Spec.ClusterIP, strconv.Itoa(int(service.Spec.Ports[0].Port)))
}

func (r *release) pods(namespace string) []corev1.Pod {
	r.t.Helper()
	ctx := context.WithoutCancel(r.t.Context()) // also used in a cleanup
	list, err := r.cluster.Admin.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
	require.NoError(r.t, err)
	return list.Items
}

func (r *release) logPodsOnFailure() {
	if !r.t.Failed() {
		return
	}
	for _, pod := range append(r.pods(releaseNamespace), r.pods(proxyNamespace)...) {
		log, err := r.cluster.Admin.CoreV1().Pods(pod.Namespace).
			GetLogs(pod.Name, &corev1.PodLogOptions{TailLines: new(int64(30))}).DoRaw(context.Background())
		status, _ := json.Marshal(pod.Status.ContainerStatuses)
		r.t.Logf("%s is %s: %s\n%s %v", pod.Name, pod.Status.Phase, status, log, err)
	}
}
