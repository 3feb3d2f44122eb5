package fleet

import (
	"context"
	"log/slog"
	"maps"

	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// AttributeKeeper registers the search attributes again after they have been lost. It is not safe for concurrent use.
type AttributeKeeper struct {
	c         *Client
	namespace string
	log       *slog.Logger

	needsRenewal bool              // an attribute was missing, and the proxies have not been renewed since
	validColumns map[string]string // the columns at the last check that found nothing wrong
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
	// With an SQL store, Temporal answers each ListSearchAttributes through a new connection to itself, and never closes
	// that (temporalio/temporal#11289). A column has one type, so unchanged columns need no such call.
	columns := k.columns(ctx)
	isUnchanged := columns != nil && maps.Equal(columns, k.validColumns)
	if isUnchanged && !k.needsRenewal {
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
	if err != nil {
		return err
	}
	k.validColumns = columns
	if !k.needsRenewal {
		return nil
	}

	renew := proxy.Hint{Renew: true, Reason: "the search attributes were registered again"}
	if _, err := k.c.hintAll(ctx, k.ownProxies(), renew); err != nil {
		return err
	}
	k.needsRenewal = false
	return nil
}

// columns returns the name of the attribute in each column of an SQL store. It returns nil unless each required
// attribute is known to have a column.
func (k *AttributeKeeper) columns(ctx context.Context) map[string]string {
	request := &workflowservice.DescribeNamespaceRequest{Namespace: k.namespace}
	description, err := k.c.temporal.WorkflowService().DescribeNamespace(ctx, request)
	if err != nil {
		return nil
	}
	columns := description.GetConfig().GetCustomSearchAttributeAliases()
	missing := requiredAttributes()
	for _, name := range columns {
		delete(missing, name)
	}
	if len(missing) > 0 {
		return nil
	}
	return columns
}
