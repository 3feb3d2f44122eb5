package create

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	baselineQueue   = "bench-twin"
	baselineType    = "Twin"
	noopName        = "Nothing"
	activityTimeout = time.Minute
	// heartbeatTimeout matches the proxy's activities, so lost tasks are retried equally soon.
	heartbeatTimeout = 20 * time.Second
)

// The baseline's steps up to Running and after the delete. checkBaseline verifies them.
var (
	baselineCreate = steps{Activities: 2, Memos: 3, Attributes: 3}
	baselineDelete = steps{Activities: 3, Memos: 3, Attributes: 3}
)

// startBaselineWorker serves the baseline workflow until stop is called.
func startBaselineWorker(temporal client.Client, o worker.Options) (stop func(), err error) {
	w := worker.New(temporal, baselineQueue, workflowenv.Options(o))
	w.RegisterWorkflowWithOptions(baselineWorkflow, workflow.RegisterOptions{Name: baselineType})
	w.RegisterActivityWithOptions(noop, activity.RegisterOptions{Name: noopName})
	return w.Stop, w.Start()
}

// baselineWorkflow performs a proxy's steps without any of its logic or state.
func baselineWorkflow(ctx workflow.Context, p v1.Proxy) error {
	deleting := false
	err := errors.Join(
		workflow.SetUpdateHandler(ctx, proxy.UpdateApply,
			func(_ workflow.Context, in v1.Proxy) (v1.Proxy, error) { return in, nil }),
		workflow.SetUpdateHandler(ctx, proxy.UpdateDelete,
			func(workflow.Context) (v1.Proxy, error) { deleting = true; return p, nil }))
	if err != nil {
		return err
	}
	if err := runSteps(ctx, p, baselineCreate, v1.PhaseRunning); err != nil {
		return err
	}
	if err := workflow.Await(ctx, func() bool { return deleting }); err != nil {
		return err
	}
	return runSteps(ctx, p, baselineDelete, v1.PhaseDeleting)
}

// runSteps interleaves the upserts and activities of s. The last attribute upsert sets phase.
func runSteps(ctx workflow.Context, p v1.Proxy, s steps, phase v1.Phase) error {
	for n := range max(s.Memos, s.Activities) {
		if n < s.Memos {
			p.Status.Since = workflow.Now(ctx)
			if err := workflow.UpsertMemo(ctx, map[string]any{proxy.MemoProxy: p}); err != nil {
				return err
			}
		}
		if n < s.Attributes {
			if n == s.Attributes-1 {
				p.Status.Phase = phase
			}
			if err := workflow.UpsertTypedSearchAttributes(ctx, searchAttributes(p)...); err != nil {
				return err
			}
		}
		if n < s.Activities {
			if err := runActivity(ctx, p); err != nil {
				return err
			}
		}
	}
	return nil
}

// searchAttributes mirrors the proxy workflow's attributes, whose keys are not exported.
func searchAttributes(p v1.Proxy) []temporal.SearchAttributeUpdate {
	keyword := func(name, value string) temporal.SearchAttributeUpdate {
		return temporal.NewSearchAttributeKeyKeyword(name).ValueSet(value)
	}
	return []temporal.SearchAttributeUpdate{
		keyword("ProxyPhase", string(p.Status.Phase)), keyword("ProxyProvider", p.Spec.Provider),
		keyword("ProxyRegion", p.Spec.Placement.Region), keyword("ProxyReason", v1.ReasonCreated),
		temporal.NewSearchAttributeKeyBool("ProxyHealthy").ValueSet(false),
	}
}

func runActivity(ctx workflow.Context, p v1.Proxy) error {
	ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{
		StartToCloseTimeout: activityTimeout, HeartbeatTimeout: heartbeatTimeout,
	})
	return workflow.ExecuteActivity(ctx, noopName, p.Spec).Get(ctx, nil)
}

func noop(context.Context, v1.ProxySpec) (string, error) { return "", nil }

// baselineClient creates and deletes baseline workflows.
type baselineClient struct{ temporal client.Client }

func (baselineClient) prefix(namespace string) string { return "twin/" + namespace + "/" }

func (b baselineClient) id(namespace string, n int) string {
	return fmt.Sprintf("%s%05d", b.prefix(namespace), n)
}

// withStatus fills in p, so that the baseline's payloads are as large as those of a running proxy.
func withStatus(p v1.Proxy) v1.Proxy {
	const uid, ip = "01990000-0000-7000-8000-000000000000", "10.0.0.1"
	now, healthy := time.Now(), true
	p.Metadata.UID, p.Metadata.Generation, p.Metadata.CreatedAt = uid, 1, now
	p.Status = v1.ProxyStatus{
		Phase: v1.PhasePending, ProviderID: fake.ID(providers.NameFromUID(uid)), IP: ip, EgressIP: ip, Healthy: &healthy,
		ObservedGeneration: 1, SpecHash: v1.Digest([]byte(uid)), Since: now, InstanceCreatedAt: now,
		Conditions: []v1.Condition{
			{
				Type: v1.ConditionProvisioned, Status: v1.ConditionTrue, Reason: v1.ReasonCreated,
				Message: "running at " + ip, LastTransitionTime: now,
			},
			{
				Type: v1.ConditionHealthy, Status: v1.ConditionTrue, Reason: v1.ReasonHealthy,
				Message: "TLS verified to the target; it answered 200", LastTransitionTime: now,
			},
		},
	}
	return p
}

// put uses update-with-start, as a PUT does.
func (b baselineClient) put(ctx context.Context, namespace string, n int) error {
	id, p := b.id(namespace, n), withStatus(newProxy(namespace, n))
	start := b.temporal.NewWithStartWorkflowOperation(client.StartWorkflowOptions{
		ID: id, TaskQueue: baselineQueue, WorkflowIDConflictPolicy: enums.WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING,
		Memo: map[string]any{proxy.MemoProxy: p},
	}, baselineType, p)
	h, err := b.temporal.UpdateWithStartWorkflow(ctx, client.UpdateWithStartWorkflowOptions{
		StartWorkflowOperation: start, UpdateOptions: updateOptions(id, proxy.UpdateApply, p),
	})
	return waitForUpdate(ctx, h, err)
}

func (b baselineClient) remove(ctx context.Context, namespace string, n int) error {
	h, err := b.temporal.UpdateWorkflow(ctx, updateOptions(b.id(namespace, n), proxy.UpdateDelete))
	return waitForUpdate(ctx, h, err)
}

func updateOptions(id, name string, args ...any) client.UpdateWorkflowOptions {
	return client.UpdateWorkflowOptions{
		WorkflowID: id, UpdateName: name, Args: args, WaitForStage: client.WorkflowUpdateStageCompleted,
	}
}

func waitForUpdate(ctx context.Context, h client.WorkflowUpdateHandle, err error) error {
	if err != nil {
		return err
	}
	var p v1.Proxy
	return h.Get(ctx, &p)
}
