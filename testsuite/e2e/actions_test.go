package e2e

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestProxy_HoldResumeReplaceRetry(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.StartWorker()
	f.Create("a", spec)
	f.WaitRunning("a")
	waitEndpoints(f, 1)

	require.Equal(t, "default/a is held until it is resumed\n", f.CLI("hold", "a", "--reason", "billing"))
	require.True(t, f.Get("a").Status.Held)
	waitEndpoints(f, 0)
	held := post(f, "a", "hold", http.StatusOK, v1.Hold{Reason: "billing", For: "1s"})
	require.True(t, held.Status.Held)
	waitEndpoints(f, 1) // the hold expires

	post(f, "a", "hold", http.StatusOK, v1.Hold{})
	waitEndpoints(f, 0)
	require.False(t, post(f, "a", "resume", http.StatusOK, v1.Why{Reason: "paid"}).Status.Held)
	waitEndpoints(f, 1)

	first := f.Get("a").Status.InstanceCreatedAt
	require.Equal(t, "default/a is being replaced\n", f.CLI("replace", "a", "--reason", "banned"))
	waitReplaced(f, "a", first)
	second := f.Get("a").Status.InstanceCreatedAt
	post(f, "a", "replace", http.StatusAccepted, v1.Why{})
	waitReplaced(f, "a", second)
	post(f, "a", "retry", http.StatusAccepted, v1.Why{})
	require.Equal(t, "default/a is being retried\n", f.CLI("retry", "a"))

	reasons := timeline(f, "a")
	for _, want := range []string{"HoldRequested", "Resumed", "ReplaceRequested", "RetryRequested"} {
		require.Contains(t, reasons, want)
		require.Contains(t, f.CLI("timeline", "a"), want)
	}
	require.Less(t, slices.Index(reasons, "HoldRequested"), slices.Index(reasons, "RetryRequested"),
		"events are in chronological order")
	deleteAll(f)
}

func TestDelete_SkipsCleanupForRemovedProvider(t *testing.T) {
	t.Parallel()
	f := fleettest.NewLocal(t)
	f.StartWorker()
	for _, name := range []string{"a", "b"} {
		f.Create(name, spec)
		f.WaitRunning(name)
	}
	f.Worker.Kill()
	f.Write("providers.yaml", "providers:\n- name: other\n  type: local\n  local:\n    dir: "+t.TempDir()+"\n")
	f.StartWorker()
	f.Delete("a")
	fleettest.Eventually(t, func() bool {
		c, _ := f.Get("a").Status.Condition(v1.ConditionDeleting)
		return c.Reason == v1.ReasonProviderNotConfigured
	}, "deletion waits for the provider")

	status, body := f.Call(http.MethodDelete, fleettest.ProxyPath("a")+"?skipCleanup=true", nil)
	require.Equal(t, http.StatusBadRequest, status, string(body))
	require.Contains(t, string(body), `"field":"reason"`)
	id := f.Get("a").Status.ProviderID
	require.Equal(t, "default/a has ended: instance "+id+
		" on provider local is left behind, not verified (the host is gone)\n",
		f.CLI("delete", "a", "--skip-cleanup", "--reason", "the host is gone"))
	f.WaitGone("a")
	status, body = f.Call(http.MethodDelete, fleettest.ProxyPath("b")+"?skipCleanup=true&reason=the+host+is+gone", nil)
	require.Equal(t, http.StatusAccepted, status, string(body))
	f.WaitGone("b")
	require.Len(t, f.Instances(), 2, "skipping cleanup leaves the instances running")
}

// post requests an action on a proxy and returns the Proxy in the response.
func post(f *fleettest.Env, name, message string, want int, body any) (p v1.Proxy) {
	f.T.Helper()
	status, response := f.Call(http.MethodPost, fleettest.ProxyPath(name)+"/"+message, body)
	require.Equal(f.T, want, status, string(response))
	require.NoError(f.T, json.Unmarshal(response, &p))
	return p
}

// timeline returns the reasons of a Proxy's events.
func timeline(f *fleettest.Env, name string) (reasons []string) {
	f.T.Helper()
	status, body := f.Call(http.MethodGet, fleettest.ProxyPath(name)+"/timeline", nil)
	require.Equal(f.T, http.StatusOK, status, string(body))
	var list struct{ Items []v1.Event }
	require.NoError(f.T, json.Unmarshal(body, &list))
	for _, e := range list.Items {
		reasons = append(reasons, e.Reason)
	}
	return reasons
}

// waitEndpoints waits until discovery lists n proxies.
func waitEndpoints(f *fleettest.Env, n int) {
	f.T.Helper()
	fleettest.Eventually(f.T, func() bool {
		endpoints := f.Endpoints()
		return endpoints != nil && len(endpoints) == n
	})
}

// waitReplaced waits until a proxy runs on an instance created after previous.
func waitReplaced(f *fleettest.Env, name string, previous time.Time) {
	f.T.Helper()
	fleettest.Eventually(f.T, func() bool {
		s := f.Get(name).Status
		return s.Phase == v1.PhaseRunning && s.InstanceCreatedAt.After(previous)
	})
	require.Len(f.T, f.Instances(), 1)
}
