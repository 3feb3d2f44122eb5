package fleet

import (
	"context"
	"errors"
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

	needsRenewal bool              // an attribute was lost or has moved, and the proxies have not been renewed since
	columns      map[string]string // by attribute, as they were when the types were last read
	typeErr      error             // set if one of those columns has the wrong type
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
	isNew, err := k.check(ctx)
	if err != nil {
		return err
	}
	// The server takes some seconds to accept a new attribute, so renewing waits for the next check.
	if isNew || !k.needsRenewal {
		return nil
	}

	renew := proxy.Hint{Renew: true, Reason: "the search attributes were registered again"}
	if _, err := k.c.hintAll(ctx, k.ownProxies(), renew); err != nil {
		return err
	}
	k.needsRenewal = false
	return nil
}

// check adds the missing attributes, and notes whether the proxies need renewal. It reports whether an attribute has
// only just been registered.
func (k *AttributeKeeper) check(ctx context.Context) (isNew bool, _ error) {
	// With an SQL store, Temporal answers each ListSearchAttributes through a new connection to itself, and never closes
	// that (temporalio/temporal#11289). A column has one type, so unchanged columns need no such call.
	columns := k.readColumns(ctx)
	canCompare := columns != nil && k.columns != nil
	if canCompare && maps.Equal(columns, k.columns) {
		return false, k.typeErr
	}

	areMissing, err := k.c.addSearchAttributes(ctx, k.namespace)
	if _, hasWrongType := errors.AsType[*attributeTypeError](err); hasWrongType {
		k.columns = columns
		k.typeErr = err
		k.needsRenewal = true
		return false, err
	}
	if areMissing {
		if !k.needsRenewal {
			k.log.Warn("a search attribute is missing; registering it")
		}
		k.needsRenewal = true
		return true, err
	}
	if err != nil || columns == nil {
		return false, err
	}

	k.columns = columns
	k.typeErr = nil
	if canCompare && !k.needsRenewal {
		k.log.Warn("a search attribute was removed and registered again; renewing the proxies")
		k.needsRenewal = true
		return true, nil
	}
	return false, nil
}

// readColumns returns the column of each required attribute in an SQL store. It returns nil unless all are known.
func (k *AttributeKeeper) readColumns(ctx context.Context) map[string]string {
	request := &workflowservice.DescribeNamespaceRequest{Namespace: k.namespace}
	description, err := k.c.temporal.WorkflowService().DescribeNamespace(ctx, request)
	if err != nil {
		return nil
	}

	required := requiredAttributes()
	columns := map[string]string{}
	for column, name := range description.GetConfig().GetCustomSearchAttributeAliases() {
		if _, isRequired := required[name]; isRequired {
			columns[name] = column
		}
	}
	if len(columns) < len(required) {
		return nil
	}
	return columns
}
