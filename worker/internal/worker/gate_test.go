package worker_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/workflowservice/v1"
	"google.golang.org/grpc"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/worker/internal/worker"
)

// runAPI runs cfg until the test ends, and returns once the API responds.
func runAPI(t *testing.T, cfg config.Config) (url string) {
	t.Helper()
	cfg.API.Port = fleettest.Port(t)
	out, done := new(output.Log), make(chan error, 1)
	go func() {
		done <- worker.Run(t.Context(), cfg, worker.Options{
			Log: out, Factories: localOnly(), Environment: emptyEnv(), DialTimeout: time.Hour,
		})
	}()
	t.Cleanup(func() { assert.NoError(t, <-done, out) })
	fleettest.Eventually(t, func() bool { return len(done) > 0 || fleettest.Listening(cfg.API.Address()) })
	return "http://" + cfg.API.Address()
}

// requireUnavailableAtOnce sends a request for each kind of call to Temporal.
func requireUnavailableAtOnce(t *testing.T, api string) {
	t.Helper()
	const (
		proxies, pools = "/v1/namespaces/default/proxies", "/v1/namespaces/default/pools"
		proxy          = `{"spec": {"provider": "local", "port": 3128}}`
		// limit is below the timeouts that a waiting or retrying call would run into.
		limit = 2500 * time.Millisecond
	)
	for request, body := range map[string]string{
		"GET /readyz": "", "GET " + proxies: "", "GET " + pools: "",
		"GET " + proxies + "/a": "", "GET " + proxies + "/a/timeline": "", "GET " + pools + "/a": "",
		"DELETE " + proxies + "/a": "", "DELETE " + pools + "/a": "",
		"POST " + proxies + "/a/replace": "{}", "POST " + pools + "/a/rotate": "{}",
		"PUT " + proxies + "/a": proxy, "PUT " + pools + "/a": `{"spec": {"replicas": 1, "template": ` + proxy + `}}`,
	} {
		method, target, _ := strings.Cut(request, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, api+target, strings.NewReader(body))
		require.NoError(t, err)
		req.Header.Set("Content-Type", "application/json")
		start := time.Now()
		status, text := statusAndBody(t, req)
		require.Less(t, time.Since(start), limit, request)
		require.Equal(t, http.StatusServiceUnavailable, status, "%s: %s", request, text)
		require.Regexp(t, "Temporal (cannot be reached|is unreachable)", text, request)
	}
}

// emptyTemporal is a fakeTemporal without workflows.
type emptyTemporal struct{ fakeTemporal }

func (*emptyTemporal) ListWorkflowExecutions(
	context.Context, *workflowservice.ListWorkflowExecutionsRequest,
) (*workflowservice.ListWorkflowExecutionsResponse, error) {
	return &workflowservice.ListWorkflowExecutionsResponse{}, nil
}

func TestStartup_RefusesRequestsUntilFrozenTemporalResponds(t *testing.T) {
	t.Parallel()
	frozen, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, and nothing reads them
	require.NoError(t, err)
	t.Cleanup(func() { _ = frozen.Close() })
	api := runAPI(t, apiConfig(frozen.Addr().(*net.TCPAddr).Port))
	requireUnavailableAtOnce(t, api)

	temporal := grpc.NewServer()
	workflowservice.RegisterWorkflowServiceServer(temporal, &emptyTemporal{})
	go func() { _ = temporal.Serve(frozen) }()
	t.Cleanup(temporal.Stop)
	fleettest.Eventually(t, func() bool { return get(t, api+"/readyz") == http.StatusOK })
	require.Equal(t, http.StatusOK, get(t, api+"/v1/namespaces/default/proxies"))
}

func TestStartup_SendsNoRequestToTemporalBeforeNamespaceIsPrepared(t *testing.T) {
	t.Parallel()
	for _, role := range []config.Role{config.RoleWorker, config.RoleOutside} {
		t.Run(string(role), func(t *testing.T) {
			t.Parallel()
			// The first call that prepares the namespace hangs, and so does any other that passes the gate.
			var hanging atomic.Int32
			hang := func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
				if method := path.Base(info.FullMethod); method != "GetSystemInfo" && method != "DescribeNamespace" {
					hanging.Add(1)
					<-ctx.Done()
				}
				return handle(ctx, request)
			}
			cfg := apiConfig(serve(t, &fakeTemporal{}, grpc.UnaryInterceptor(hang)))
			cfg.Roles = append(cfg.Roles, role)
			cfg.ProvidersFile = tempFile(t, fmt.Sprintf("providers: [{name: a, type: local, local: {dir: %q}}]", t.TempDir()))
			api := runAPI(t, cfg)
			fleettest.Eventually(t, func() bool { return hanging.Load() > 0 })
			requireUnavailableAtOnce(t, api)
			require.EqualValues(t, 1, hanging.Load())
		})
	}
}
