package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

var spec = v1.ProxySpec{Provider: "local", Port: 3128}

func TestProxy_Lifecycle(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.StartWorker()
	f.Create("a", spec)
	status, _ := f.Put("a", spec)
	require.Equal(t, http.StatusOK, status, "PUT is idempotent")
	p := f.WaitRunning("a")
	endpoint := fmt.Sprintf("http://%s:%d", p.Status.IP, spec.Port)
	fleettest.Eventually(t, func() bool {
		list := f.Endpoints()
		return len(list) == 1 && list[0] == endpoint
	}, "discovery lists the proxy")
	site := testsite.Hello(t)
	for _, server := range []*httptest.Server{site.Plain, site.Secure} {
		require.Contains(t, fleettest.FetchSite(t, endpoint, server), "hello "+p.Status.EgressIP+":")
	}
	verdict := probeProxy(f, p)
	require.Equal(t, v1.ReasonHealthy, verdict.Reason, verdict.Text)
	require.Equal(t, p.Status.EgressIP, verdict.EgressIP, "a probe sees the egress IP")

	for _, pids := range f.Instances() {
		require.NoError(t, syscall.Kill(pids[0], syscall.SIGKILL))
	}
	// The replacement has the same address, so compare creation times.
	fleettest.Eventually(t, func() bool {
		now := f.Get("a").Status
		return now.Phase == v1.PhaseRunning && now.InstanceCreatedAt.After(p.Status.InstanceCreatedAt)
	}, "a killed instance is replaced")
	require.Len(t, f.Instances(), 1, "no duplicate instance")
	require.Contains(t, fleettest.FetchSite(t, endpoint, testsite.Hello(t).Secure), "hello")

	status, body := f.Put("a", v1.ProxySpec{Provider: "elsewhere", Port: 3128})
	require.Equal(t, http.StatusConflict, status, string(body))
	deleteAll(f)
}

func TestWorker_CreatesNoDuplicatesAfterCrash(t *testing.T) {
	t.Parallel()
	const fleet, killAfter = 50, 10
	f := fleettest.NewLocal(t)
	f.StartWorker()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for i := range fleet - 1 { // the last one is always left for the next worker
			f.WithoutRetries().Put(fmt.Sprintf("p%d", i), spec) // fails once the worker is killed
		}
	}()
	require.Eventually(t, func() bool { return len(f.Instances()) >= killAfter }, fleettest.Timeout, time.Millisecond)
	f.Worker.Kill()
	<-sent
	created := len(f.Instances())
	t.Logf("killed the worker after %d instances", created)
	f.StartWorker()
	for i := range fleet {
		status, body := f.Put(fmt.Sprintf("p%d", i), spec)
		require.Contains(t, []int{http.StatusCreated, http.StatusOK}, status, string(body))
	}
	fleettest.Eventually(t, func() bool {
		running := 0
		for _, p := range f.List() {
			if p.Status.Phase == v1.PhaseRunning {
				running++
			}
		}
		return running == fleet
	})
	processes := f.Instances()
	require.Len(t, processes, fleet)
	for name, pids := range processes {
		require.Len(t, pids, 1, name)
	}
	fleettest.Eventually(t, func() bool { return len(f.Endpoints()) == fleet })
	deleteAll(f)
}

func TestTemporalCLI_CreatesAndDeletesProxy(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.StartWorker()
	workflowCLI(f, "start", "--type", "Proxy", "--task-queue", "egressfleet", "--workflow-id", "proxy/default/bare",
		"--input", `{"spec":{"provider":"local","port":3128}}`)
	p := f.WaitRunning("bare")
	require.NotEmpty(t, p.Status.IP)
	workflowCLI(f, "signal", "--name", "delete", "--workflow-id", "proxy/default/bare")
	f.WaitGone("bare")
	require.Empty(t, f.Instances())
	require.Empty(t, f.InstanceFiles())
}

func TestWorker_WaitsForNamespace(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocalWithoutTemporal(t)
	f.StartBareTemporal()
	f.Setenv("TEMPORAL_NAMESPACE", "later")
	f.LaunchWorker("worker.yaml")
	fleettest.Eventually(t, func() bool {
		return strings.Contains(f.Worker.Log.String(), "temporal namespace does not exist yet")
	})
	f.Run("temporal", "operator", "namespace", "create", "--namespace", "later")
	f.Worker.WaitUntil(f.Ready)
	require.Equal(t, 1, strings.Count(f.Worker.Log.String(), "namespace does not exist"), f.Worker.Log)
	f.Create("a", spec)
	f.WaitRunning("a")
	workflowCLI(f, "describe", "--workflow-id", "installation/e2e")
	deleteAll(f)
}

func TestProxy_BlocksOnUnknownProvider(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.StartWorker()
	f.Create("later", v1.ProxySpec{Provider: "later", Port: 1})
	fleettest.Eventually(t, func() bool {
		c, _ := f.Get("later").Status.Condition(v1.ConditionProvisioned)
		return c.Reason == v1.ReasonProviderNotConfigured
	})
	require.Equal(t, v1.PhaseBlocked, f.Get("later").Status.Phase)
	f.WaitListed(1)
	require.Empty(t, f.Endpoints())
	deleteAll(f)
}

// Recovery must not need manual action, as it did in kubermatic/machine-controller#2080.
func TestProxy_RunsOnceProviderIsConfigured(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.StartWorker()
	before := listProviders(f)
	f.Create("a", v1.ProxySpec{Provider: "later", Port: 3128})
	fleettest.Eventually(t, func() bool {
		p := f.Get("a")
		c, _ := p.Status.Condition(v1.ConditionProvisioned)
		return p.Status.Phase == v1.PhaseBlocked && c.Reason == v1.ReasonProviderNotConfigured
	})

	f.WriteProviders("local", "Later") // invalid name
	fleettest.Eventually(t, func() bool {
		return listProviders(f).Configuration.State == v1.ConfigurationRetained
	})
	require.Equal(t, before.Items, listProviders(f).Items)
	f.WriteProviders("local", "later")
	p := f.WaitRunning("a") // without the reload it would retry in an hour
	require.NotEmpty(t, p.Status.IP)
	after := listProviders(f)
	require.Equal(t, v1.ConfigurationLoaded, after.Configuration.State)
	require.Len(t, after.Items, 2)
	require.Contains(t, after.Items, before.Items[0], "the existing provider is unchanged")
	deleteAll(f)
}

func TestAPI_Returns503WithoutTemporal(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.StartWorker()
	require.NoError(t, f.Server.Stop())
	api := f.WithoutRetries()
	status, body := api.Put("a", spec)
	require.Equal(t, http.StatusServiceUnavailable, status, string(body))
	var problem struct{ Type, Title, Detail string }
	require.NoError(t, json.Unmarshal(body, &problem))
	require.NotEmpty(t, problem.Type)
	require.Equal(t, http.StatusOK, api.Status("/healthz"), "liveness does not depend on Temporal")
	fleettest.Eventually(t, func() bool { return api.Status("/readyz") == http.StatusServiceUnavailable })
}

// probeProxy checks p against the worker's echo target, as a health round does.
func probeProxy(f *fleettest.Env, p v1.Proxy) probe.Verdict {
	f.T.Helper()
	roots, err := echo.ReadRoots(f.Path("echo.pem"))
	require.NoError(f.T, err)
	target := probe.Target{Host: "127.0.0.1", Port: f.EchoPort, Roots: roots}
	proxy := probe.Proxy{Address: net.JoinHostPort(p.Status.IP, strconv.Itoa(p.Spec.Port))}
	return new(probe.Prober).Probe(f.T.Context(), target, proxy)
}
