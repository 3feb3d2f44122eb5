package worker_test

import (
	"context"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/workflowservice/v1"
	"google.golang.org/grpc"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/worker/internal/worker"
)

// recordingTemporal records created schedules and task polls.
type recordingTemporal struct {
	fakeTemporal
	mu        sync.Mutex
	schedules []*workflowservice.CreateScheduleRequest
	queues    map[string]bool // polled activity task queues
	workflows bool            // a workflow task queue was polled
}

func (r *recordingTemporal) DescribeNamespace(
	context.Context, *workflowservice.DescribeNamespaceRequest,
) (*workflowservice.DescribeNamespaceResponse, error) {
	return &workflowservice.DescribeNamespaceResponse{}, nil
}

func (r *recordingTemporal) CreateSchedule(
	_ context.Context, in *workflowservice.CreateScheduleRequest,
) (*workflowservice.CreateScheduleResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.schedules = append(r.schedules, in)
	return &workflowservice.CreateScheduleResponse{}, nil
}

func (r *recordingTemporal) PollActivityTaskQueue(
	ctx context.Context, in *workflowservice.PollActivityTaskQueueRequest,
) (*workflowservice.PollActivityTaskQueueResponse, error) {
	r.mu.Lock()
	r.queues[in.GetTaskQueue().GetName()] = true
	r.mu.Unlock()
	<-ctx.Done()
	return &workflowservice.PollActivityTaskQueueResponse{}, nil
}

func (r *recordingTemporal) PollWorkflowTaskQueue(
	ctx context.Context, _ *workflowservice.PollWorkflowTaskQueueRequest,
) (*workflowservice.PollWorkflowTaskQueueResponse, error) {
	r.mu.Lock()
	r.workflows = true
	r.mu.Unlock()
	<-ctx.Done()
	return &workflowservice.PollWorkflowTaskQueueResponse{}, nil
}

func (r *recordingTemporal) polled() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.queues) > 0
}

func TestOutsideRole_PollsOnlyItsActivityQueue(t *testing.T) {
	t.Parallel()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	r, server := &recordingTemporal{queues: map[string]bool{}}, grpc.NewServer()
	workflowservice.RegisterWorkflowServiceServer(server, r)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)

	cfg := apiConfig(l.Addr().(*net.TCPAddr).Port)
	cfg.Roles, cfg.MaxConcurrentActivities = []config.Role{config.RoleOutside}, 4
	cfg.ProvidersFile = filepath.Join(t.TempDir(), "of-the-workers.yaml") // does not exist and must not be read
	ctx, cancel := context.WithCancel(t.Context())
	out, done := new(output.Log), make(chan error, 1)
	go func() { done <- worker.Run(ctx, cfg, worker.Options{Log: out, Environment: emptyEnv()}) }()
	require.Eventually(t, r.polled, time.Minute, 10*time.Millisecond, "%s", out)
	cancel()
	require.NoError(t, <-done)
	r.mu.Lock() // a last poll may still be arriving
	defer r.mu.Unlock()
	require.Equal(t, map[string]bool{"egressfleet-outside": true}, r.queues)
	require.False(t, r.workflows, "the outside role must not run workflows")
	require.Len(t, r.schedules, 1)
	require.Equal(t, "open-proxy-check", r.schedules[0].GetScheduleId())
	action := r.schedules[0].GetSchedule().GetAction().GetStartWorkflow()
	require.Equal(t, "egressfleet", action.GetTaskQueue().GetName())
	require.Equal(t, "OpenProxyCheck", action.GetWorkflowType().GetName())
	require.Contains(t, out.String(), "roles=outside")
	require.NotContains(t, out.String(), "of-the-workers.yaml")
}
