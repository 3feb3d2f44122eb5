package livefleet

import (
	"context"
	"fmt"

	"go.temporal.io/api/workflowservice/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// ActiveQuery is the Visibility query for all proxies with a running workflow.
var ActiveQuery = fmt.Sprintf("WorkflowType = '%s' AND ExecutionStatus = 'Running' AND WorkflowId STARTS_WITH '%s'",
	proxy.WorkflowType, proxy.IDPrefix(""))

// counts returns the number of active proxies in Visibility, in total and in phase.
func (f *Fleet) counts(ctx context.Context, phase v1.Phase) (all, inPhase int, err error) {
	if all, err = f.count(ctx, ActiveQuery); err != nil {
		return 0, 0, err
	}
	inPhase, err = f.count(ctx, fmt.Sprintf("%s AND ProxyPhase = '%s'", ActiveQuery, phase))
	return all, inPhase, err
}

func (f *Fleet) count(ctx context.Context, query string) (int, error) {
	n, err := f.Temporal.CountWorkflow(ctx, &workflowservice.CountWorkflowExecutionsRequest{Query: query})
	return int(n.GetCount()), err
}
