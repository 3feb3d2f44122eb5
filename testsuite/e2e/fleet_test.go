package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

var spec = v1.ProxySpec{Provider: "local", Port: 3128}

func TestProxy_Lifecycle(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.start()
	status, body := w.put("a", spec)
	require.Equal(t, http.StatusCreated, status, string(body))
	status, _ = w.put("a", spec)
	require.Equal(t, http.StatusOK, status, "PUT is idempotent")
	p := w.running("a")
	endpoint := fmt.Sprintf("http://%s:%d", p.Status.IP, spec.Port)
	require.Eventually(t, func() bool {
		list := w.endpoints()
		return len(list) == 1 && list[0] == endpoint
	}, soon, tick, "discovery lists the proxy")
	for _, secure := range []bool{false, true} {
		require.Contains(t, fetch(t, endpoint, startSite(t, secure)), "hello "+p.Status.EgressIP+":", "the site sees the egress IP")
	}
	verdict := w.probe(p)
	require.Equal(t, v1.ReasonHealthy, verdict.Reason, verdict.Text)
	require.Equal(t, p.Status.EgressIP, verdict.EgressIP, "a probe sees the egress IP")

	for _, pids := range w.processes() {
		require.NoError(t, syscall.Kill(pids[0], syscall.SIGKILL))
	}
	// The replacement has the same address, so compare creation times.
	require.Eventually(t, func() bool {
		now := w.get("a").Status
		return now.Phase == v1.PhaseRunning && now.InstanceCreatedAt.After(p.Status.InstanceCreatedAt)
	}, soon, tick, "a killed instance is replaced")
	require.Len(t, w.processes(), 1, "no duplicate instance")
	require.Contains(t, fetch(t, endpoint, startSite(t, true)), "hello")

	status, body = w.put("a", v1.ProxySpec{Provider: "elsewhere", Port: 3128})
	require.Equal(t, http.StatusConflict, status, string(body))
	w.deleteAll()
}

func TestWorker_CreatesNoDuplicatesAfterCrash(t *testing.T) {
	t.Parallel()
	const fleet, killAfter = 50, 10
	w := newWorld(t)
	w.start()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for i := range fleet - 1 { // the last one is always left for the next worker
			w.put(fmt.Sprintf("p%d", i), spec) // fails once the worker is killed
		}
	}()
	require.Eventually(t, func() bool { return len(w.processes()) >= killAfter }, soon, time.Millisecond)
	w.kill()
	<-sent
	created := len(w.processes())
	t.Logf("killed the worker after %d instances", created)
	w.start()
	for i := range fleet {
		status, body := w.put(fmt.Sprintf("p%d", i), spec)
		require.Contains(t, []int{http.StatusCreated, http.StatusOK}, status, string(body))
	}
	require.Eventually(t, func() bool {
		running := 0
		for _, p := range w.list() {
			if p.Status.Phase == v1.PhaseRunning {
				running++
			}
		}
		return running == fleet
	}, soon, tick)
	processes := w.processes()
	require.Len(t, processes, fleet)
	for name, pids := range processes {
		require.Len(t, pids, 1, name)
	}
	require.Eventually(t, func() bool { return len(w.endpoints()) == fleet }, soon, tick)
	w.deleteAll()
}

func TestTemporalCLI_CreatesAndDeletesProxy(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.start()
	w.temporal("start", "--type", "Proxy", "--task-queue", "egressfleet", "--workflow-id", "proxy/default/bare",
		"--input", `{"spec":{"provider":"local","port":3128}}`)
	p := w.running("bare")
	require.NotEmpty(t, p.Status.IP)
	w.temporal("signal", "--name", "delete", "--workflow-id", "proxy/default/bare")
	w.gone("bare")
	require.Empty(t, w.processes())
	require.Empty(t, w.instanceFiles())
}

func TestWorker_WaitsForNamespace(t *testing.T) {
	t.Parallel()
	server, err := devserver.StartBare(t.Context())
	require.NoError(t, err)
	w := newWorldOn(t, server)
	w.namespace = "later"
	w.launch()
	require.Eventually(t, func() bool {
		return strings.Contains(w.log.String(), "temporal does not know the namespace yet")
	}, soon, tick, "%s", w.log)
	out, err := exec.CommandContext(t.Context(), server.CLI, "operator", "namespace", "create", "--namespace", w.namespace,
		"--address", server.Address).CombinedOutput()
	require.NoError(t, err, string(out))
	w.ready()
	require.Equal(t, 1, strings.Count(w.log.String(), "does not know the namespace"), w.log)
	status, body := w.put("a", spec)
	require.Equal(t, http.StatusCreated, status, string(body))
	w.running("a")
	w.temporal("describe", "--workflow-id", "installation/e2e")
	w.deleteAll()
}

func TestProxy_BlocksOnUnknownProvider(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.start()
	status, body := w.put("later", v1.ProxySpec{Provider: "later", Port: 1})
	require.Equal(t, http.StatusCreated, status, string(body))
	require.Eventually(t, func() bool {
		c, _ := w.get("later").Status.Condition(v1.ConditionProvisioned)
		return c.Reason == v1.ReasonProviderNotConfigured
	}, soon, tick)
	require.Equal(t, v1.PhaseBlocked, w.get("later").Status.Phase)
	w.waitListed(1)
	require.Empty(t, w.endpoints())
	w.deleteAll()
}

// Recovery must not need manual action, as it did in kubermatic/machine-controller#2080.
func TestProxy_RunsOnceProviderIsConfigured(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.start()
	before := w.providers()
	status, body := w.put("a", v1.ProxySpec{Provider: "later", Port: 3128})
	require.Equal(t, http.StatusCreated, status, string(body))
	require.Eventually(t, func() bool {
		p := w.get("a")
		c, _ := p.Status.Condition(v1.ConditionProvisioned)
		return p.Status.Phase == v1.PhaseBlocked && c.Reason == v1.ReasonProviderNotConfigured
	}, soon, tick)

	w.writeProviders("local", "Later") // invalid name
	require.Eventually(t, func() bool {
		return w.providers().Configuration.State == v1.ConfigurationRetained
	}, soon, tick, "%s", w.log)
	require.Equal(t, before.Items, w.providers().Items)
	w.writeProviders("local", "later")
	p := w.running("a") // without the reload it would retry in an hour
	require.NotEmpty(t, p.Status.IP)
	after := w.providers()
	require.Equal(t, v1.ConfigurationLoaded, after.Configuration.State)
	require.Len(t, after.Items, 2)
	require.Contains(t, after.Items, before.Items[0], "the existing provider is unchanged")
	w.deleteAll()
}

func TestAPI_Returns503WithoutTemporal(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.start()
	require.NoError(t, w.server.Stop())
	status, body := w.put("a", spec)
	require.Equal(t, http.StatusServiceUnavailable, status, string(body))
	var problem struct{ Type, Title, Detail string }
	require.NoError(t, json.Unmarshal(body, &problem))
	require.NotEmpty(t, problem.Type)
	status, _ = w.call(http.MethodGet, "/healthz", nil)
	require.Equal(t, http.StatusOK, status, "liveness does not depend on Temporal")
	require.Eventually(t, func() bool {
		status, _ := w.call(http.MethodGet, "/readyz", nil)
		return status == http.StatusServiceUnavailable
	}, soon, tick)
}

// deleteAll deletes every proxy and expects nothing to be left.
func (w *world) deleteAll() {
	w.t.Helper()
	for _, p := range w.list() {
		status, body := w.call(http.MethodDelete, path(p.Metadata.Name), nil)
		require.Equal(w.t, http.StatusAccepted, status, string(body))
	}
	for _, p := range w.list() {
		w.gone(p.Metadata.Name)
	}
	w.waitListed(0)
	require.Empty(w.t, w.processes())
	require.Empty(w.t, w.instanceFiles())
}

// waitListed waits until the eventually consistent list has n proxies.
func (w *world) waitListed(n int) {
	w.t.Helper()
	require.Eventually(w.t, func() bool { return len(w.list()) == n }, soon, tick)
}

func (w *world) gone(name string) {
	w.t.Helper()
	require.Eventually(w.t, func() bool {
		status, _ := w.call(http.MethodGet, path(name), nil)
		listed := func(p v1.Proxy) bool { return p.Metadata.Name == name }
		return status == http.StatusNotFound && !slices.ContainsFunc(w.list(), listed)
	}, soon, tick)
}

func (w *world) temporal(args ...string) {
	w.t.Helper()
	args = append([]string{"workflow"}, append(args, "--address", w.server.Address, "--namespace", w.namespace)...)
	out, err := exec.CommandContext(w.t.Context(), w.server.CLI, args...).CombinedOutput()
	require.NoError(w.t, err, string(out))
}
