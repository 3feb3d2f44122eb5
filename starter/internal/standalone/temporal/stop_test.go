package temporal

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/taskqueue/v1"
	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/starter/internal/sockets"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

func TestServer_EndsOpenPollsWhenItStops(t *testing.T) {
	devserver.Need(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	program, err := devserver.CLI()
	require.NoError(t, err)
	port, err := sockets.FreePort(ctx)
	require.NoError(t, err)
	s := Server{Program: program, State: statedir.At(t.TempDir()), Port: port, Keys: new(codec.Ring)}
	process, err := s.Start(ctx)
	if process != nil {
		defer process.Kill()
	}
	require.NoError(t, err)
	c, err := s.Dial(ctx)
	require.NoError(t, err)
	defer c.Close()

	// A sticky queue has only one partition, so its description shows every poll.
	queue := &taskqueue.TaskQueue{Name: "sticky", Kind: enums.TASK_QUEUE_KIND_STICKY, NormalName: "normal"}
	polled := make(chan error, 1)
	go func() {
		request := &workflowservice.PollWorkflowTaskQueueRequest{Namespace: Namespace, TaskQueue: queue, Identity: "test"}
		_, err := c.WorkflowService().PollWorkflowTaskQueue(ctx, request)
		polled <- err
	}()
	isPolled := wait.While(ctx, time.Minute, func() bool {
		request := &workflowservice.DescribeTaskQueueRequest{
			Namespace: Namespace, TaskQueue: queue, TaskQueueType: enums.TASK_QUEUE_TYPE_WORKFLOW,
		}
		description, _ := c.WorkflowService().DescribeTaskQueue(ctx, request)
		return len(description.GetPollers()) == 0
	})
	require.True(t, isPolled)

	process.Stop(ctx, StopTimeout)
	if err := <-polled; err != nil { // an empty response is fine too, but the end of its connection is not
		require.ErrorContains(t, err, "the server is stopping")
	}
}
