package e2e

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/client"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// startSleepingPool starts a Pool's workflow as if it had gone to sleep, which takes minutes.
func startSleepingPool(f *fleettest.Env, temporal client.Client, name string) {
	f.T.Helper()
	state := &pool.State{Generation: 1, Asleep: true, Spec: v1.PoolSpec{
		Replicas: new(2), Template: v1.PoolTemplate{Spec: spec}, Idle: v1.Idle{After: "1h"},
	}}
	_, err := temporal.ExecuteWorkflow(f.T.Context(),
		client.StartWorkflowOptions{ID: pool.WorkflowID("default", name), TaskQueue: proxy.TaskQueue},
		pool.WorkflowType, pool.Input{State: state})
	require.NoError(f.T, err)
}

// useSignals counts the reports of use that a Pool has received.
func useSignals(t *testing.T, temporal client.Client, name string) (n int) {
	t.Helper()
	events := temporal.GetWorkflowHistory(t.Context(), pool.WorkflowID("default", name), "", false,
		enums.HISTORY_EVENT_FILTER_TYPE_ALL_EVENT)
	for events.HasNext() {
		event, err := events.Next()
		require.NoError(t, err)
		if event.GetWorkflowExecutionSignaledEventAttributes().GetSignalName() == pool.SignalUse {
			n++
		}
	}
	return n
}

func TestGateway_WakesSleepingPool(t *testing.T) {
	t.Parallel()
	f, plain, secure := fleettest.NewLocal(t), testsite.Hello(t).Plain, testsite.Hello(t).Secure
	f.StartWorker()
	temporal := f.DialTemporal()
	startSleepingPool(f, temporal, "news")
	startSleepingPool(f, temporal, "shop")
	fleettest.Eventually(t, func() bool {
		var list struct{ Items []v1.Pool }
		return f.GetJSON("/v1/pools", &list) && len(list.Items) == 2 && list.Items[0].Asleep() && list.Items[1].Asleep()
	})
	tokens := fmt.Sprintf("tokens: [{name: crawler, sha256: %x, scopes: [gateway]}]\n", sha256.Sum256([]byte("right")))
	g := f.StartGateway("--installation=e2e", "--api-tokens-file", f.Write("tokens.yaml", tokens),
		"--gateway-wake-timeout", fleettest.Timeout.String())
	via := func(scheme, userinfo string) string {
		return strings.Replace(g.URL, "http://", scheme+"://"+userinfo+"@", 1)
	}

	status, _ := request(t, via("http", "pool-news:wrong"), plain)
	require.Equal(t, http.StatusProxyAuthRequired, status)
	status, _ = request(t, via("http", "pool-none:right"), plain)
	require.Equal(t, http.StatusServiceUnavailable, status)

	routes := [][2]string{{"http", plain.URL}, {"http", secure.URL}, {"socks5h", secure.URL}}
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			r := routes[i%len(routes)]
			status, err := fleettest.TryProxy(secure.Client().Transport.(*http.Transport), via(r[0], "pool-shop:right"), r[1])
			assert.Equal(t, http.StatusOK, status, "%s: %v", r, err)
		})
	}
	wg.Wait()
	assert.Contains(t, []int{1, 2}, useSignals(t, temporal, "shop"), "one report, and another if a minute has passed")
	assert.Zero(t, useSignals(t, temporal, "news"))
	fleettest.Eventually(t, func() bool { return len(f.Instances()) == 2 })
}
