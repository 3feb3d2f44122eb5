package temporalrole

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/mock"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/sdk/mocks"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/temporalconn"
)

func TestOutside_StartsDespiteAStuckScheduleAndCreatesItLater(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stuck := mocks.NewScheduleHandle(t)
		stuck.On("Describe", mock.Anything).Return(nil, serviceerror.NewWorkflowNotReady("the task keeps failing"))
		schedules := mocks.NewScheduleClient(t)
		schedules.On("GetHandle", mock.Anything, mock.Anything).Return(stuck)
		schedules.On("Create", mock.Anything, mock.Anything).Return(nil, temporal.ErrScheduleAlreadyRunning).Once()
		schedules.On("Create", mock.Anything, mock.Anything).Return(nil, nil).Once() // an operator has deleted it
		server := mocks.NewClient(t)
		server.On("ScheduleClient").Return(schedules)

		log := slog.New(slog.DiscardHandler)
		life := lifecycle.New(log, nil)
		outside := NewOutside(config.Config{}, life, &temporalconn.Conn{Fleet: fleet.New(server, "test")}, log)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		require.NoError(t, life.Run(ctx, outside.Prepare))
	})
}
