package fleet

import (
	"context"
	"log/slog"

	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// AttributeKeeper registers the search attributes again after they have been lost. It is not safe for concurrent use.
type AttributeKeeper struct {
	c         *Client
	namespace string
	log       *slog.Logger

	needsRenewal bool // an attribute was missing, and the proxies have not been renewed since
}

// NewAttributeKeeper returns an AttributeKeeper that logs each repair.
func NewAttributeKeeper(c *Client, namespace string, log *slog.Logger) *AttributeKeeper {
	return &AttributeKeeper{c: c, namespace: namespace, log: log}
}

// Register adds the missing attributes when a worker starts. If the namespace already has proxies, the next Repair
// renews them.
func (k *AttributeKeeper) Register(ctx context.Context) error {
	areMissing, err := k.c.addSearchAttributes(ctx, k.namespace)
	if areMissing {
		page, listErr := k.c.reader.ListPage(ctx, k.ownProxies(), 1, nil)
		k.needsRenewal = listErr != nil || len(page.GetExecutions()) > 0
	}
	return err
}

func (k *AttributeKeeper) ownProxies() string {
	return visibility.OpenRuns("") + " AND " + k.c.onOwnQueue()
}

// Repair checks the attributes once.
//
// An SQL store may give an attribute another column than it had, so that queries by phase or provider miss the proxies.
// Each proxy is therefore renewed, which makes it publish all its attributes again.
func (k *AttributeKeeper) Repair(ctx context.Context) error {
	if !k.needsRenewal && k.namespaceHasAll(ctx) {
		return nil
	}

	areMissing, err := k.c.addSearchAttributes(ctx, k.namespace)
	if areMissing {
		if !k.needsRenewal {
			k.log.Warn("a search attribute is missing; registering it")
		}
		k.needsRenewal = true
		return err // the server takes some seconds to accept a new attribute, so renewing waits for the next check
	}
	if err != nil || !k.needsRenewal {
		return err
	}

	renew := proxy.Hint{Renew: true, Reason: "the search attributes were registered again"}
	if _, err := k.c.hintAll(ctx, k.ownProxies(), renew); err != nil {
		return err
	}
	k.needsRenewal = false
	return nil
}

// namespaceHasAll reports whether the namespace's description names every attribute, as it does with an SQL store.
//
// It spares the periodic check a call of ListSearchAttributes. With an SQL store, Temporal answers each such call
// through a new connection to itself, and never closes that (temporalio/temporal#11289).
func (k *AttributeKeeper) namespaceHasAll(ctx context.Context) bool {
	request := &workflowservice.DescribeNamespaceRequest{Namespace: k.namespace}
	description, err := k.c.temporal.WorkflowService().DescribeNamespace(ctx, request)
	if err != nil {
		return false
	}
	missing := requiredAttributes()
	for _, name := range description.GetConfig().GetCustomSearchAttributeAliases() {
		delete(missing, name)
	}
	return len(missing) == 0
}
