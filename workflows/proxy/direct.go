package proxy

import (
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/workflow"
)

// Direct returns an interceptor that calls Run itself, and not through the reflection of
// the SDK, whose frames stay on the stack of each workflow that is kept: that would be
// 16 KiB with them and is 4 without (docs/internals/performance.md). It has to be the last one of a
// worker, since it calls none after it. Without it everything is the same but for that.
func (w *Workflow) Direct() interceptor.WorkerInterceptor { return &direct{of: w} }

// runner is a Workflow: a call through an interface takes less of the stack than one
// through a method value.
type runner interface {
	Run(workflow.Context, *Input) (Result, error)
}

type direct struct {
	interceptor.WorkerInterceptorBase
	of runner
}

// InterceptWorkflow leaves every other type alone.
func (d *direct) InterceptWorkflow(
	ctx workflow.Context, next interceptor.WorkflowInboundInterceptor,
) interceptor.WorkflowInboundInterceptor {
	if workflow.GetInfo(ctx).WorkflowType.Name != WorkflowType {
		return next
	}
	return &called{interceptor.WorkflowInboundInterceptorBase{Next: next}, d.of}
}

type called struct {
	interceptor.WorkflowInboundInterceptorBase
	of runner
}

// ExecuteWorkflow has the arguments decoded already.
func (c *called) ExecuteWorkflow(ctx workflow.Context, in *interceptor.ExecuteWorkflowInput) (any, error) {
	if len(in.Args) == 1 {
		if spec, ok := in.Args[0].(*Input); ok {
			return c.of.Run(ctx, spec)
		}
	}
	return c.Next.ExecuteWorkflow(ctx, in)
}
