package schedules

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	schedulepb "go.temporal.io/api/schedule/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/taskqueue/v1"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"google.golang.org/grpc"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

// readOnlyClient denies all changes to schedules.
type readOnlyClient struct {
	client.Client
	schedules readOnlySchedules
}

func (g readOnlyClient) ScheduleClient() client.ScheduleClient { return g.schedules }

type readOnlySchedules struct {
	client.ScheduleClient
	existing *client.ScheduleDescription
}

func (d readOnlySchedules) Create(context.Context, client.ScheduleOptions) (client.ScheduleHandle, error) {
	return nil, serviceerror.NewPermissionDenied("denied", "")
}

func (d readOnlySchedules) GetHandle(context.Context, string) client.ScheduleHandle {
	return readOnlyHandle{existing: d.existing}
}

type readOnlyHandle struct {
	client.ScheduleHandle
	existing *client.ScheduleDescription
}

func (d readOnlyHandle) Describe(context.Context) (*client.ScheduleDescription, error) {
	if d.existing == nil {
		return nil, serviceerror.NewNotFound("no such schedule")
	}
	return d.existing, nil
}

func (d readOnlyHandle) Update(context.Context, client.ScheduleUpdateOptions) error {
	return serviceerror.NewPermissionDenied("denied", "")
}

func TestEnsureSchedules_ErrorIncludesCLICommand(t *testing.T) {
	t.Parallel()
	s := OrphanGC()
	describe := func(s Schedule) *client.ScheduleDescription {
		spec := s.spec()
		return &client.ScheduleDescription{Schedule: client.Schedule{
			Spec: &spec, Action: NewManager(nil, "egressfleet").action(s),
			Policy: &client.SchedulePolicies{Overlap: overlapPolicy, CatchupWindow: catchUpWindow},
		}}
	}
	other := s
	other.Every *= 2
	for name, tc := range map[string]struct {
		existing *client.ScheduleDescription
		want     string
	}{
		"missing": {nil, "run: temporal schedule create --schedule-id orphan-gc --interval 10m0s --jitter 1m0s " +
			"--overlap-policy Skip --catchup-window 10m0s --workflow-id orphan-gc --type OrphanGC " +
			"--task-queue egressfleet --execution-timeout 20m0s"},
		"outdated":   {describe(other), "run: temporal schedule update --schedule-id orphan-gc"},
		"up to date": {describe(s), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := NewManager(readOnlyClient{schedules: readOnlySchedules{existing: tc.existing}}, "egressfleet")
			err := m.EnsureSchedules(t.Context(), s)
			if tc.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, tc.want)
			require.ErrorIs(t, err, fleeterr.ErrUnavailable)
		})
	}
}

// forgetfulManager has a real SDK. Its server describes an outdated schedule fullAnswers times, and then omits it.
func forgetfulManager(t *testing.T, fullAnswers int) *Manager {
	t.Helper()
	start := &schedulepb.ScheduleAction_StartWorkflow{StartWorkflow: &workflow.NewWorkflowExecutionInfo{
		TaskQueue: &taskqueue.TaskQueue{Name: "egressfleet"},
	}}
	answer := func(_ context.Context, _ string, _, reply any, _ *grpc.ClientConn, _ grpc.UnaryInvoker,
		_ ...grpc.CallOption,
	) error {
		switch reply := reply.(type) {
		case *workflowservice.CreateScheduleResponse:
			return serviceerror.NewWorkflowExecutionAlreadyStarted("exists", "", "")
		case *workflowservice.DescribeScheduleResponse:
			if fullAnswers > 0 {
				fullAnswers--
				reply.Schedule = &schedulepb.Schedule{Action: &schedulepb.ScheduleAction{Action: start}}
				reply.Info = new(schedulepb.ScheduleInfo)
			}
		}
		return nil
	}
	c, err := client.NewLazyClient(client.Options{
		HostPort:          "127.0.0.1:1", // never dialled
		ConnectionOptions: client.ConnectionOptions{DialOptions: []grpc.DialOption{grpc.WithUnaryInterceptor(answer)}},
	})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return NewManager(c, "egressfleet")
}

func TestManager_TakesAnAnswerWithoutScheduleForAnOutage(t *testing.T) {
	t.Parallel()
	ctx, s := t.Context(), OrphanGC()
	requireOutage := func(err error) {
		t.Helper()
		require.ErrorIs(t, err, fleeterr.ErrUnavailable)
		require.True(t, temporalerr.HasType[*serviceerror.Unavailable](err), "a starting worker must try again")
	}

	m := forgetfulManager(t, 0)
	requireOutage(m.EnsureSchedules(ctx, s))
	missing, err := Missing(ctx, m, []Schedule{s})
	requireOutage(err)
	require.Empty(t, missing)
	_, err = m.SchedulePaused(ctx, s.ID)
	requireOutage(err)
	_, err = m.ScheduleState(ctx, s.ID)
	requireOutage(err)

	// An update describes the schedule a second time.
	requireOutage(forgetfulManager(t, 1).EnsureSchedules(ctx, s))
	require.NoError(t, forgetfulManager(t, 2).EnsureSchedules(ctx, s))
}

// slowClient takes delay to create a schedule.
type slowClient struct {
	client.Client
	delay time.Duration
}

func (c slowClient) ScheduleClient() client.ScheduleClient { return slowSchedules{delay: c.delay} }

type slowSchedules struct {
	readOnlySchedules
	delay time.Duration
}

func (s slowSchedules) Create(ctx context.Context, _ client.ScheduleOptions) (client.ScheduleHandle, error) {
	select {
	case <-time.After(s.delay):
		return readOnlyHandle{}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestEnsureSchedules_FinishesOnSlowServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ensure := func(delay time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			m := NewManager(slowClient{delay: delay}, "egressfleet")
			return m.EnsureSchedules(ctx, OrphanGC(), DriftSweep(), ProviderCheck(), HealthRound())
		}
		require.NoError(t, ensure(20*time.Second))
		require.ErrorContains(t, ensure(time.Minute), "schedule orphan-gc: the fleet is unavailable")
	})
}
