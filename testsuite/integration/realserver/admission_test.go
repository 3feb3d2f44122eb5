package realserver

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const unusableSpec = `{"provider": "fake", "port": 3128, "healthCheck": {"target": "https://a.example"}}`

// execute starts a workflow as the Temporal CLI does, without the checks of the fleet client.
func (fx *fixture) execute(id, workflowType, input string) client.WorkflowRun {
	fx.t.Helper()
	run, err := fx.temporal.ExecuteWorkflow(fx.t.Context(), client.StartWorkflowOptions{ID: id, TaskQueue: fx.queue},
		workflowType, json.RawMessage(input))
	require.NoError(fx.t, err)
	return run
}

func TestAdmission_FailsProxyStart(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	run := fx.execute(proxy.WorkflowID("default", fx.name), proxy.WorkflowType, `{"spec": `+unusableSpec+`}`)
	require.ErrorContains(t, run.Get(t.Context(), nil), "spec.healthCheck.target")
	require.Empty(t, fx.backend.Requests())
}

func TestAdmission_FailsPoolStart(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.start()
	run := p.execute(p.poolID(), pool.WorkflowType, `{"spec": {"replicas": 1, "template": {"spec": `+unusableSpec+`}}}`)
	require.ErrorContains(t, run.Get(t.Context(), nil), "spec.template.spec.healthCheck.target")
}

func TestAdmission_SparesStoredPool(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.start()
	spec := `{"replicas": 1, "template": {"spec": ` + unusableSpec + `}}`
	p.execute(p.poolID(), pool.WorkflowType, `{"state": {"generation": 1, "spec": `+spec+`}}`)
	p.awaitPool(func(v1.Pool) bool { return p.creates() == 1 })
	require.NoError(t, p.temporal.SignalWorkflow(t.Context(), p.poolID(), "", pool.SignalRenew, nil))
	p.write(func(ctx context.Context) (v1.Pool, error) {
		return p.ScalePool(ctx, "default", p.name, v1.Scale{Replicas: new(2)}, fleet.Request{})
	})
	p.awaitPool(func(got v1.Pool) bool { return got.Status.DesiredReplicas == 2 })

	update, err := p.temporal.UpdateWorkflow(t.Context(), client.UpdateWorkflowOptions{
		WorkflowID: p.poolID(), UpdateName: pool.UpdateApply, Args: []any{json.RawMessage(`{"spec": ` + spec + `}`)},
		WaitForStage: client.WorkflowUpdateStageCompleted,
	})
	require.NoError(t, err)
	require.ErrorContains(t, update.Get(t.Context(), nil), "spec.template.spec.healthCheck.target")
	p.deletePool()
}

// tooManyLabels returns the JSON of labels that are valid, but that package speccheck refuses.
func tooManyLabels() string {
	var pairs []string
	for i := range 101 {
		pairs = append(pairs, fmt.Sprintf(`"key%d": "value"`, i))
	}
	return "{" + strings.Join(pairs, ",") + "}"
}

func TestAdmission_FailsStartWithTooManyLabels(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.start()
	template := `{"labels": ` + tooManyLabels() + `, "spec": {"provider": "fake", "port": 3128}}`
	run := p.execute(proxy.WorkflowID("default", p.name), proxy.WorkflowType, template)
	require.ErrorContains(t, run.Get(t.Context(), nil), `metadata.labels: "101 labels"`)
	run = p.execute(p.poolID(), pool.WorkflowType, `{"spec": {"replicas": 1, "template": `+template+`}}`)
	require.ErrorContains(t, run.Get(t.Context(), nil), `spec.template.labels: "101 labels"`)
	require.Empty(t, p.backend.Requests())
}

func TestAdmission_SparesStoredPoolWithTooManyLabels(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.start()
	template := `{"labels": ` + tooManyLabels() + `, "spec": {"provider": "fake", "port": 3128, "drainTimeout": "0s"}}`
	state := `{"generation": 1, "labels": ` + tooManyLabels() + `, "spec": {"replicas": 1, "template": ` + template + `}}`
	p.execute(p.poolID(), pool.WorkflowType, `{"state": `+state+`}`)
	p.awaitPool(func(v1.Pool) bool { return p.creates() == 1 })
	p.write(func(ctx context.Context) (v1.Pool, error) {
		return p.ScalePool(ctx, "default", p.name, v1.Scale{Replicas: new(2)}, fleet.Request{})
	})
	p.awaitPool(func(got v1.Pool) bool { return got.Status.ReadyReplicas == 2 })
	p.write(func(ctx context.Context) (v1.Pool, error) {
		return p.RotatePool(ctx, "default", p.name, "", fleet.Request{})
	})
	p.awaitPool(func(v1.Pool) bool { return p.creates() == 4 })
	p.deletePool()
}

// An earlier release would have written the same history for a start with too many labels.
func TestAdmission_ReplaysStartWithTooManyLabels(t *testing.T) {
	p := newPoolFixture(t, 0)
	p.start()
	const spec = `{"provider": "fake", "port": 3128}`
	for workflowType, c := range map[string]struct{ id, spec string }{
		proxy.WorkflowType: {p.id(), spec},
		pool.WorkflowType:  {p.poolID(), `{"replicas": 0, "template": {"spec": ` + spec + `}}`},
	} {
		execution := workflow.Execution{ID: c.id, RunID: p.execute(c.id, workflowType, `{"spec": `+c.spec+`}`).GetRunID()}
		_, err := p.temporal.QueryWorkflow(t.Context(), c.id, "", "status") // it waits for the first workflow task
		require.NoError(t, err)
		h := fetchHistory(t, p.temporal, execution)
		input, err := p.keys.DataConverter().ToPayloads(
			json.RawMessage(`{"labels": ` + tooManyLabels() + `, "spec": ` + c.spec + `}`))
		require.NoError(t, err)
		h.Events[0].GetWorkflowExecutionStartedEventAttributes().Input = input
		p.replayHistory(execution, h)
	}
}
