package fleet

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"

	"github.com/egressfleet/egressfleet/activities/ownership"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	running    = enums.WORKFLOW_EXECUTION_STATUS_RUNNING
	continued  = enums.WORKFLOW_EXECUTION_STATUS_CONTINUED_AS_NEW
	terminated = enums.WORKFLOW_EXECUTION_STATUS_TERMINATED
)

type runState struct {
	run    string
	status enums.WorkflowExecutionStatus
}

// describeClient returns each of its responses once. All runs share a first run ID.
type describeClient struct {
	client.Client
	responses []runState
	memo      map[string]*common.Payload
}

func (d *describeClient) DescribeWorkflow(
	_ context.Context, id, run string,
) (*client.WorkflowExecutionDescription, error) {
	if run != "" || len(d.responses) == 0 {
		return nil, serviceerror.NewNotFound("no such run")
	}
	a := d.responses[0]
	d.responses = d.responses[1:]
	return &client.WorkflowExecutionDescription{RawResponse: &workflowservice.DescribeWorkflowExecutionResponse{
		WorkflowExecutionInfo: &workflow.WorkflowExecutionInfo{
			Execution: &common.WorkflowExecution{WorkflowId: id, RunId: a.run}, FirstRunId: "life", Status: a.status,
			Memo: &common.Memo{Fields: d.memo},
		},
	}}, nil
}

func TestOwner_ConfirmsClosedRun(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		responses []runState
		want      ownership.State
		wantErr   string
	}{
		"runs": {[]runState{{"1", running}}, ownership.State{Found: true, Running: true, Status: "Running"}, ""},
		"closed": {
			[]runState{{"1", terminated}, {"1", terminated}},
			ownership.State{Found: true, Ended: true, Status: "Terminated"},
			"",
		},
		"not found": {nil, ownership.State{}, ""},
		"continued as new during the read": {
			[]runState{{"1", continued}, {"2", running}}, ownership.State{Found: true, Running: true, Status: "Running"}, "",
		},
		"reset during the read": {
			[]runState{{"1", terminated}, {"2", running}}, ownership.State{Found: true, Running: true, Status: "Running"}, "",
		},
		"continued as new, next run not visible": {
			[]runState{{"1", continued}, {"1", continued}}, ownership.State{Found: true, Status: "ContinuedAsNew"}, "",
		},
		"keeps continuing": {[]runState{{"1", continued}, {"2", continued}}, ownership.State{}, "started another run"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := New(&describeClient{responses: tc.responses}, "test").Owner(t.Context(), "default/a", "life")
			if tc.wantErr != "" {
				require.ErrorContains(t, err, tc.wantErr)
				return
			}
			require.NoError(t, err)
			require.Equal(t, tc.want, got)
		})
	}
}

func TestOwner_NamesInstanceOnlyWhenSettled(t *testing.T) {
	t.Parallel()
	for _, phase := range v1.Phases() {
		for _, generation := range []int64{1, 2} {
			memo, err := converter.GetDefaultDataConverter().ToPayload(v1.Proxy{
				Metadata: v1.Metadata{Generation: generation}, Spec: v1.ProxySpec{Provider: "lab"},
				Status: v1.ProxyStatus{Phase: phase, ProviderID: "zone/a", ObservedGeneration: 1},
			})
			require.NoError(t, err)
			d := &describeClient{responses: []runState{{"1", running}}, memo: map[string]*common.Payload{proxy.MemoProxy: memo}}
			got, err := New(d, "test").Owner(t.Context(), "default/a", "life")
			require.NoError(t, err)
			want := ownership.State{Found: true, Running: true, Status: "Running"}
			if phase == v1.PhaseRunning && generation == 1 {
				want.Provider, want.InstanceID = "lab", "zone/a"
			}
			require.Equal(t, want, got, "%s, generation %d", phase, generation)
		}
	}
}

func TestOwner_UnknownUIDHasNotEnded(t *testing.T) {
	t.Parallel()
	d := &describeClient{responses: []runState{{"1", terminated}, {"1", terminated}}}
	got, err := New(d, "test").Owner(t.Context(), "default/a", "other")
	require.NoError(t, err)
	require.False(t, got.Ended)
}

func TestBirth_IsUnknownAfterTermination(t *testing.T) {
	t.Parallel()
	birth, err := New(&describeClient{responses: []runState{{"1", terminated}}}, "test").InstallationTime(t.Context())
	require.NoError(t, err)
	require.Zero(t, birth)
}
