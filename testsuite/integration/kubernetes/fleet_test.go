//go:build integration && linux

package kubernetes

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
)

const (
	proxyPort    = 3128
	podNamespace = "egress"
	zonePrefix   = "zone-"
	oomProxy     = "oom"
	evictAfter   = 10 // seconds
)

// lab is a fleet on a cluster with two real nodes.
type lab struct {
	*fixture
	cluster *kubelab.Cluster
	nodes   map[string]*kubelab.Node // by zone
	tracker *podTracker
	site    *httptest.Server
	names   []string
}

func newLab(t *testing.T) *lab {
	t.Helper()
	c, err := kubelab.Start(t.Context(), kubelab.Options{
		Dir: t.TempDir(), Address: kubelab.HostAddress, Users: []string{user}, EvictAfter: evictAfter,
	})
	require.NoError(t, err)
	t.Cleanup(c.Stop)
	l := &lab{cluster: c, nodes: map[string]*kubelab.Node{}, site: newSite(t, kubelab.HostAddress)}
	for _, name := range []string{"a", "b"} {
		node, err := c.StartNode(t.Context(), "node-"+name, zonePrefix+name)
		require.NoError(t, err)
		t.Cleanup(node.Stop)
		l.nodes[zonePrefix+name] = node
	}
	require.NoError(t, c.Namespace(t.Context(), podNamespace, restricted))
	require.NoError(t, c.Grant(t.Context(), user, podNamespace, documentedRules(t)))
	l.tracker = trackPods(t, c)
	l.fixture = newFixture(t, c, podNamespace)
	return l
}

// newSite starts a server on port 443, which squid allows, that responds with the client's
// address.
func newSite(t *testing.T, ip string) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.RemoteAddr)
	}))
	require.NoError(t, s.Listener.Close())
	var err error
	s.Listener, err = new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(ip, "443"))
	require.NoError(t, err)
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

// fetchVia requests target through the proxy at ip.
func fetchVia(ip, target string) (string, error) {
	return fetchAs(nil, ip, target)
}

func fetchAs(login *url.Userinfo, ip, target string) (string, error) {
	proxy := &url.URL{Scheme: "http", User: login, Host: net.JoinHostPort(ip, strconv.Itoa(proxyPort))}
	transport := &http.Transport{
		Proxy:             http.ProxyURL(proxy),
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
	}
	c := &http.Client{Transport: transport, Timeout: 10 * time.Second}
	res, err := c.Get(target)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return string(text), err
}

// waitServing waits until the site sees requests through each proxy come from its Pod's address.
func (l *lab) waitServing(names ...string) {
	l.T.Helper()
	seen := map[string]bool{}
	for _, name := range names {
		var ip string
		require.Eventually(l.T, func() bool {
			ip = l.WaitRunning(name).Status.IP
			clientAddr, err := fetchVia(ip, l.site.URL)
			return err == nil && strings.HasPrefix(clientAddr, ip+":")
		}, timeout, tick, "%s does not serve", name)
		seen[ip] = true
	}
	require.Len(l.T, seen, len(names), "addresses must be distinct")
}

func (l *lab) pod(name string) *corev1.Pod {
	l.T.Helper()
	_, pod, _ := strings.Cut(l.WaitRunning(name).Status.ProviderID, providers.IDSeparator)
	p, err := l.cluster.Admin.CoreV1().Pods(podNamespace).Get(l.T.Context(), pod, metav1.GetOptions{})
	require.NoError(l.T, err)
	return p
}

// waitRestarted waits until the Pod's container has restarted once for the given reason.
func (l *lab) waitRestarted(before *corev1.Pod, reason string) {
	l.T.Helper()
	require.Eventually(l.T, func() bool {
		p, err := l.cluster.Admin.CoreV1().Pods(podNamespace).Get(l.T.Context(), before.Name, metav1.GetOptions{})
		require.NoError(l.T, err)
		require.Equal(l.T, before.UID, p.UID, "the Pod was replaced")
		s := p.Status.ContainerStatuses[0]
		return s.RestartCount == 1 && s.State.Running != nil && s.LastTerminationState.Terminated.Reason == reason
	}, timeout, tick)
}

func TestFleet_SurvivesPodAndNodeFailures(t *testing.T) {
	l := newLab(t)
	for i := range wantReal {
		name := fmt.Sprintf("p%d", i)
		l.names = append(l.names, name)
		l.apply(name, v1.Placement{Zone: zonePrefix + string(rune('a'+i%2))})
	}
	l.waitServing(l.names...)
	require.Equal(t, wantReal, l.tracker.alive())
	totals.real.Add(int64(l.tracker.alive()))

	l.checkPortDenied()
	l.checkLogin()
	l.checkContainerKill("p0")
	l.checkOOMKill()
	l.checkPodDeletion("p1")
	l.checkNodePartition(zonePrefix + "b")
	l.checkDrain("p0")

	l.remove(l.names...)
	require.Eventually(t, func() bool { return l.tracker.alive() == 0 }, timeout, tick)
}

func (l *lab) checkPortDenied() {
	l.T.Helper()
	_, err := fetchVia(l.WaitRunning("p0").Status.IP, "https://"+net.JoinHostPort(kubelab.HostAddress, "22"))
	require.ErrorContains(l.T, err, "Forbidden")
}

// checkLogin checks that a Pod enforces spec.authRef, with only the documented permissions.
func (l *lab) checkLogin() {
	l.T.Helper()
	const name = "login"
	l.applySpec(name, v1.ProxySpec{
		Provider: providerName, Port: proxyPort, AuthRef: &v1.SecretRef{Name: "proxy", Key: "login"},
	})
	ip := l.WaitRunning(name).Status.IP
	require.Eventually(l.T, func() bool {
		_, err := fetchAs(url.UserPassword(proxyUser, proxyPassword), ip, l.site.URL)
		return err == nil
	}, timeout, tick, "the login is not accepted")
	for _, login := range []*url.Userinfo{nil, url.UserPassword(proxyUser, "wrong")} {
		_, err := fetchAs(login, ip, l.site.URL)
		require.ErrorContains(l.T, err, "Proxy Authentication Required")
	}
	require.NotContains(l.T, l.pod(name).String(), proxyPassword)
	l.remove(name)
}

// checkContainerKill checks that a killed container restarts without the Pod being replaced.
func (l *lab) checkContainerKill(name string) {
	l.T.Helper()
	p := l.pod(name)
	node := l.nodes[p.Spec.NodeSelector[corev1.LabelTopologyZone]]
	created := l.tracker.totalCreated()
	require.NoError(l.T, node.KillContainer(l.T.Context(), p.Status.ContainerStatuses[0].ContainerID))
	l.waitRestarted(p, "Error")
	l.waitServing(name)
	require.Equal(l.T, created, l.tracker.totalCreated())
	require.NotContains(l.T, l.reasons(name), v1.ReasonInstanceLost)
}

// checkOOMKill checks that an OOM-killed container restarts without the Pod being replaced.
func (l *lab) checkOOMKill() {
	l.T.Helper()
	l.apply(oomProxy, v1.Placement{Image: kubelab.ProxyImage})
	l.waitServing(oomProxy)
	p := l.pod(oomProxy)
	_, err := http.Get("http://" + net.JoinHostPort(p.Status.PodIP, strconv.Itoa(proxyPort)) + "/oom")
	require.Error(l.T, err, "the container dies during the request")
	l.waitRestarted(p, "OOMKilled")
	l.waitServing(oomProxy)
	require.NotContains(l.T, l.reasons(oomProxy), v1.ReasonInstanceLost)
	l.remove(oomProxy)
}

// checkPodDeletion checks that a Pod deleted externally is recreated only once it is gone. A
// finalizer holds it until the workflow has seen it terminating.
func (l *lab) checkPodDeletion(name string) {
	l.T.Helper()
	before, created := l.pod(name), l.tracker.totalCreated()
	pods := l.cluster.Admin.CoreV1().Pods(podNamespace)
	setFinalizers := func(finalizers string) {
		_, err := pods.Patch(l.T.Context(), before.Name, types.MergePatchType,
			[]byte(`{"metadata":{"finalizers":`+finalizers+`}}`), metav1.PatchOptions{})
		require.NoError(l.T, err)
	}
	setFinalizers(`["example.com/wait"]`)
	require.NoError(l.T, pods.Delete(l.T.Context(), before.Name, metav1.DeleteOptions{}))
	require.Eventually(l.T, func() bool {
		return count(l.reasons(name), v1.ReasonInstanceTerminated) == 1
	}, timeout, tick, "termination of %s was not detected", name)
	require.Equal(l.T, created, l.tracker.totalCreated(), "no replacement while the old Pod exists")
	setFinalizers("null")
	require.Eventually(l.T, func() bool { return l.tracker.totalCreated() == created+1 }, timeout, tick)
	l.waitServing(name)
	require.NotContains(l.T, l.reasons(name), v1.ReasonInstanceLost)
	require.Equal(l.T, wantReal, l.tracker.alive())
}

// checkNodePartition checks that Pods on an unreachable node are recreated only after the node
// returns and confirms their deletion.
func (l *lab) checkNodePartition(zone string) {
	l.T.Helper()
	node, created := l.nodes[zone], l.tracker.totalCreated()
	lost := map[string]int{} // earlier InstanceLost events per proxy
	for _, name := range l.names {
		if l.pod(name).Spec.NodeName == node.Name {
			lost[name] = count(l.reasons(name), v1.ReasonInstanceLost)
		}
	}
	require.NotEmpty(l.T, lost)
	require.NoError(l.T, node.Disconnect(l.T.Context()))
	require.NoError(l.T, l.cluster.WaitNodeLost(l.T.Context(), node.Name))
	for name := range lost { // evicted, but stuck terminating
		require.Eventually(l.T, func() bool { return l.Get(name).Status.Phase != v1.PhaseRunning }, timeout, tick, name)
	}
	require.Eventually(l.T, func() bool { return l.evicted(node.Name) == len(lost) }, timeout, tick)
	for name, before := range lost {
		after := count(l.reasons(name), v1.ReasonInstanceLost)
		require.Equal(l.T, before, after, "%s was reported lost while its Pod exists", name)
	}
	require.Equal(l.T, created, l.tracker.totalCreated())
	require.Equal(l.T, wantReal, l.tracker.alive())

	require.NoError(l.T, node.Reconnect(l.T.Context()))
	require.NoError(l.T, l.cluster.WaitNode(l.T.Context(), node.Name))
	require.Eventually(l.T, func() bool { return l.tracker.totalCreated() == created+len(lost) }, timeout, tick)
	l.waitServing(l.names...)
	require.Equal(l.T, wantReal, l.tracker.alive())
}

// checkDrain drains a proxy's node with kubectl's defaults.
func (l *lab) checkDrain(name string) {
	l.T.Helper()
	before := l.pod(name)
	for _, verb := range []string{"drain", "uncordon"} {
		cmd := exec.CommandContext(l.T.Context(), "conda-kubectl", "--kubeconfig", l.cluster.AdminFile(),
			"--cache-dir", l.T.TempDir(), verb, before.Spec.NodeName)
		out, err := cmd.CombinedOutput()
		require.NoError(l.T, err, "%s", out)
	}
	l.waitServing(l.names...)
	require.NotEqual(l.T, before.UID, l.pod(name).UID)
}

// evicted returns the number of terminating Pods on a node.
func (l *lab) evicted(node string) (n int) {
	l.T.Helper()
	list, err := l.cluster.Admin.CoreV1().Pods(podNamespace).List(l.T.Context(), metav1.ListOptions{})
	require.NoError(l.T, err)
	for _, p := range list.Items {
		if p.Spec.NodeName == node && p.DeletionTimestamp != nil {
			n++
		}
	}
	return n
}

func count(list []string, value string) (n int) {
	for _, s := range list {
		if s == value {
			n++
		}
	}
	return n
}
