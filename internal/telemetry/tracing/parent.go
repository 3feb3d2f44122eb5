package tracing

import (
	"slices"
	"time"

	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/workflow"
)

// parentTTL is how long after a request a workflow's activities are attributed to it. Later
// activities are routine maintenance.
const parentTTL = 15 * time.Minute

// parentInterceptor attaches a workflow's activities to the trace of its latest update or its
// start request. A workflow runs for months and serves many requests.
type parentInterceptor struct {
	interceptor.WorkerInterceptorBase
	tracer  interceptor.Tracer
	options TemporalOptions
}

// InterceptWorkflow implements interceptor.WorkerInterceptor.
func (c *parentInterceptor) InterceptWorkflow(
	_ workflow.Context, next interceptor.WorkflowInboundInterceptor,
) interceptor.WorkflowInboundInterceptor {
	r := &inbound{parentInterceptor: c}
	r.Next = next
	return r
}

// inbound tracks the current parent span of one workflow run.
type inbound struct {
	interceptor.WorkflowInboundInterceptorBase
	*parentInterceptor
	parent  interceptor.TracerSpan // nil until a traced request arrives
	expires time.Time
}

// Init installs the outbound interceptor.
func (r *inbound) Init(out interceptor.WorkflowOutboundInterceptor) error {
	o := &outbound{run: r}
	o.Next = out
	return r.Next.Init(o)
}

// ExecuteWorkflow records a short span for the start of the workflow, except in replays and
// after continue-as-new.
func (r *inbound) ExecuteWorkflow(ctx workflow.Context, in *interceptor.ExecuteWorkflowInput) (any, error) {
	info := workflow.GetInfo(ctx)
	if info.ContinuedExecutionRunID == "" {
		r.setParent(ctx)
	}
	if r.parent != nil && !workflow.IsReplaying(ctx) {
		span, err := r.tracer.StartSpan(&interceptor.TracerStartSpanOptions{
			Operation: runWorkflow, Name: info.WorkflowType.Name, Parent: r.parent, Time: info.WorkflowStartTime,
			Tags: map[string]string{
				"temporalWorkflowID": info.WorkflowExecution.ID, "temporalRunID": info.WorkflowExecution.RunID,
			},
		})
		if err == nil {
			span.Finish(&interceptor.TracerFinishSpanOptions{})
		}
	}
	return r.Next.ExecuteWorkflow(ctx, in)
}

// ExecuteUpdate makes the update's span the parent of later activities.
func (r *inbound) ExecuteUpdate(ctx workflow.Context, in *interceptor.UpdateInput) (any, error) {
	r.setParent(ctx)
	return r.Next.ExecuteUpdate(ctx, in)
}

// setParent reads the parent span from the request's header, if it has one. Headers are in the
// history, so a replay finds the same span. Signals are ignored, because sweeps send them
// constantly.
func (r *inbound) setParent(ctx workflow.Context) {
	payload := interceptor.WorkflowHeader(ctx)[r.tracer.Options().HeaderKey]
	if payload == nil {
		return
	}
	var carrier map[string]string
	if err := converter.GetDefaultDataConverter().FromPayload(payload, &carrier); err != nil {
		return
	}
	ref, err := r.tracer.UnmarshalSpan(carrier)
	if err != nil || ref == nil {
		return
	}
	span, err := r.tracer.StartSpan(&interceptor.TracerStartSpanOptions{Operation: joinOperation, Parent: ref})
	if err == nil {
		r.parent = span
		r.expires = workflow.Now(ctx).Add(parentTTL)
	}
}

type outbound struct {
	interceptor.WorkflowOutboundInterceptorBase
	run *inbound
}

// ExecuteActivity attaches the activity to the parent span, unless that has expired or the
// activity is a background one.
func (o *outbound) ExecuteActivity(ctx workflow.Context, activity string, args ...any) workflow.Future {
	parent := o.run.parent
	if workflow.Now(ctx).After(o.run.expires) || slices.Contains(o.run.options.Background, activity) {
		parent = nil
	}
	ctx = workflow.WithValue(ctx, o.run.tracer.Options().SpanContextKey, parent)
	return o.Next.ExecuteActivity(ctx, activity, args...)
}
