package temporalserver

import (
	"context"

	"go.temporal.io/api/operatorservice/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

// CheckNamespace makes the calls that a worker makes at startup. It returns
// serviceerror.NamespaceNotFound until all services involved know the namespace; each caches
// namespaces separately.
func CheckNamespace(ctx context.Context, address, namespace string) error {
	c, err := client.DialContext(ctx, client.Options{
		HostPort: address, Namespace: namespace, Logger: devserver.Quiet(),
	})
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err = c.ListWorkflow(ctx, &workflowservice.ListWorkflowExecutionsRequest{}); err != nil {
		return err
	}
	_, err = c.OperatorService().ListSearchAttributes(ctx, &operatorservice.ListSearchAttributesRequest{
		Namespace: namespace,
	})
	return err
}
