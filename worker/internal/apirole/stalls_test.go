package apirole

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/mock"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/mocks"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestStallWatch_WarnsOnceForEachSeriesOfFailures(t *testing.T) {
	t.Parallel()
	server := mocks.NewClient(t)
	var log strings.Builder
	watch := watchPauses(fleet.New(server, "test"), slog.New(slog.NewTextHandler(&log, nil)))
	watch.problems = make([]v1.FleetProblem, 1)
	poll := func(err error) {
		server.On("ListWorkflow", mock.Anything, mock.Anything).
			Return(&workflowservice.ListWorkflowExecutionsResponse{}, err).Once()
		watch.poll(t.Context())
	}
	refused := serviceerror.NewInvalidArgument("unknown search attribute")

	poll(refused)
	poll(refused)
	require.Equal(t, 1, strings.Count(log.String(), "unknown search attribute"))
	require.Len(t, watch.Problems(), 1)
	poll(nil)
	require.Empty(t, watch.Problems())
	poll(refused)
	require.Equal(t, 2, strings.Count(log.String(), "unknown search attribute"))
}
