package fleet

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/operatorservice/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/workflows/installation"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// EnsureSearchAttributes registers the proxies' search attributes in a Temporal namespace. It is
// idempotent. If registration fails, the error includes the equivalent CLI command.
func (c *Client) EnsureSearchAttributes(ctx context.Context, namespace string) error {
	_, err := c.addSearchAttributes(ctx, namespace)
	return err
}

// attributeTypeError reports a search attribute that exists with the wrong type.
type attributeTypeError struct {
	namespace, name  string
	actual, required enums.IndexedValueType
}

func (e *attributeTypeError) Error() string {
	return fmt.Sprintf(`search attribute %s of namespace %q has type %s, but must be %s; `+
		`remove it with "temporal operator search-attribute remove", or use another namespace`,
		e.name, e.namespace, e.actual, e.required)
}

// addSearchAttributes also reports whether one was found missing, even if it cannot be added.
func (c *Client) addSearchAttributes(ctx context.Context, namespace string) (wereMissing bool, _ error) {
	op := c.temporal.OperatorService()
	existing, err := op.ListSearchAttributes(ctx, &operatorservice.ListSearchAttributesRequest{Namespace: namespace})
	switch {
	case temporalerr.HasType[*serviceerror.PermissionDenied](err), temporalerr.HasType[*serviceerror.Unimplemented](err):
		return c.probeSearchAttributes(ctx, namespace, err)
	case err != nil:
		return false, attributesHint(namespace, requiredAttributes(), temporalerr.Translate(err))
	}
	missing := map[string]enums.IndexedValueType{}
	for name, kind := range requiredAttributes() {
		switch actual, known := existing.GetCustomAttributes()[name]; {
		case !known:
			missing[name] = kind
		case actual != kind:
			return true, &attributeTypeError{namespace: namespace, name: name, actual: actual, required: kind}
		}
	}
	if len(missing) == 0 {
		return false, nil
	}
	_, err = op.AddSearchAttributes(ctx, &operatorservice.AddSearchAttributesRequest{
		Namespace: namespace, SearchAttributes: missing,
	})
	if _, exists := errors.AsType[*serviceerror.AlreadyExists](err); err == nil || exists {
		return true, nil
	}
	return true, attributesHint(namespace, missing, temporalerr.Translate(err))
}

// probeSearchAttributes checks that the attributes exist by using them in a query. It cannot
// check their types. It is the fallback when the operator API is unavailable, as on Temporal
// Cloud, or forbidden.
func (c *Client) probeSearchAttributes(ctx context.Context, namespace string, operatorErr error) (bool, error) {
	var terms []string
	for _, key := range proxy.SearchAttributes() {
		terms = append(terms, key.GetName()+" IS NOT NULL")
	}
	_, err := c.temporal.CountWorkflow(ctx, &workflowservice.CountWorkflowExecutionsRequest{
		Namespace: namespace, Query: strings.Join(terms, " AND "),
	})
	switch {
	case temporalerr.HasType[*serviceerror.InvalidArgument](err):
		hint := attributesHint(namespace, requiredAttributes(), errors.Join(temporalerr.Translate(operatorErr), err))
		return true, fmt.Errorf("%w\non Temporal Cloud, run this instead, without any attribute that already exists: %s",
			hint, cloudAttributesCommand(namespace))
	case err != nil: // the attributes may well exist
		return false, fmt.Errorf("checking the search attributes of namespace %q: %w", namespace, temporalerr.Translate(err))
	default:
		return false, nil
	}
}

func requiredAttributes() map[string]enums.IndexedValueType {
	all := map[string]enums.IndexedValueType{}
	for _, key := range proxy.SearchAttributes() {
		all[key.GetName()] = key.GetValueType()
	}
	return all
}

func attributesHint(namespace string, missing map[string]enums.IndexedValueType, err error) error {
	var b strings.Builder
	fmt.Fprintf(&b, "temporal operator search-attribute create --namespace %s", shellquote.Word(namespace))
	for _, key := range proxy.SearchAttributes() {
		if kind, ok := missing[key.GetName()]; ok {
			fmt.Fprintf(&b, " --name %s --type %s", key.GetName(), kind)
		}
	}
	return fmt.Errorf("registering the search attributes: %w; run: %s", err, b.String())
}

// cloudAttributesCommand uses tcld, because "temporal operator" needs the operator API, which Temporal Cloud lacks.
func cloudAttributesCommand(namespace string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "tcld namespace search-attributes add --namespace %s", shellquote.Word(namespace))
	for _, key := range proxy.SearchAttributes() {
		fmt.Fprintf(&b, " --search-attribute %s=%s", key.GetName(), key.GetValueType())
	}
	return b.String()
}

// EnsureInstallation starts the workflow that records when the installation was created. It
// fails if the Temporal namespace belongs to another installation.
func (c *Client) EnsureInstallation(ctx context.Context) error {
	if err := c.checkNoOtherInstallation(ctx); err != nil {
		return err
	}
	_, err := c.temporal.ExecuteWorkflow(ctx, client.StartWorkflowOptions{
		ID: installation.WorkflowID(c.installation), TaskQueue: c.taskQueue,
		WorkflowIDConflictPolicy: enums.WORKFLOW_ID_CONFLICT_POLICY_USE_EXISTING,
		StaticSummary:            "creation record of installation " + c.installation,
	}, installation.WorkflowType)
	if err != nil {
		return fmt.Errorf("starting the workflow of installation %q: %w", c.installation, temporalerr.Translate(err))
	}
	return nil
}

func (c *Client) checkNoOtherInstallation(ctx context.Context) error {
	page, err := c.temporal.ListWorkflow(ctx, &workflowservice.ListWorkflowExecutionsRequest{
		Query: fmt.Sprintf("WorkflowType = '%s' AND %s AND ExecutionStatus = 'Running'",
			installation.WorkflowType, c.onOwnQueue()),
	})
	if err != nil {
		return fmt.Errorf("checking for other installations: %w", temporalerr.Translate(err))
	}
	for _, info := range page.GetExecutions() {
		id := info.GetExecution().GetWorkflowId()
		if other, err := installation.NameOf(id); err == nil && other != c.installation {
			return fmt.Errorf("installation: %q: this Temporal namespace belongs to installation %q (workflow %s)",
				c.installation, other, id)
		}
	}
	return nil
}
