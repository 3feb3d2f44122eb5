package proxy

import (
	"fmt"
	"strings"

	"go.temporal.io/sdk/temporal"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/internal/resource"
)

// Names used in Temporal. Changing one breaks running workflows and their callers.
const (
	WorkflowType = "Proxy"
	TaskQueue    = "egressfleet"

	UpdateApply   = "apply"
	UpdateDelete  = "delete"
	UpdateReplace = "replace"
	UpdateRetry   = "retry"
	UpdateHold    = "hold"
	UpdateResume  = "resume"

	SignalDelete = "delete"
	SignalHealth = "health"
	SignalHint   = "hint"
	// SignalOpenProxy carries an OpenProxyReport.
	SignalOpenProxy = "openProxy"
	// SignalExtendDrain carries the InstanceIdentity through which a gateway still receives a response.
	SignalExtendDrain = "extendDrain"

	QueryStatus   = "status"
	QueryTimeline = "timeline"
	// QueryMessages returns the number of signals handled by all runs.
	QueryMessages = "messages"

	// MemoProxy is the memo key of the redacted v1.Proxy, which listings and discovery read.
	MemoProxy = "proxy"

	idPrefix = "proxy/"
)

// Application error types. ErrInvalid and ErrConflict reject an update and carry a Rejection.
const (
	ErrInvalidInput = "InvalidInput"
	ErrInvalid      = "Invalid"  // the update is malformed
	ErrConflict     = "Conflict" // the proxy's state does not allow it
)

// Rejection explains a rejected update. It is serialised.
type Rejection struct {
	Field   string `json:"field"`
	Value   string `json:"value"`
	Problem string `json:"problem"`
}

// As returns the error that rejects an update. kind is ErrInvalid or ErrConflict.
func (r Rejection) As(kind string) error {
	text := (&v1.FieldError{Field: r.Field, Value: r.Value, Problem: r.Problem}).Error()
	return temporal.NewNonRetryableApplicationError(text, kind, nil, r)
}

// Search attributes are never encrypted and must not hold secrets.
var (
	attrPhase    = temporal.NewSearchAttributeKeyKeyword("ProxyPhase")
	attrProvider = temporal.NewSearchAttributeKeyKeyword("ProxyProvider")
	attrRegion   = temporal.NewSearchAttributeKeyKeyword("ProxyRegion")
	attrReason   = temporal.NewSearchAttributeKeyKeyword("ProxyReason")
	attrHealthy  = temporal.NewSearchAttributeKeyBool("ProxyHealthy")
	// attrChanged is the time of the last publish, for incremental listings.
	attrChanged = temporal.NewSearchAttributeKeyTime("ProxyChanged")
)

// SearchAttributes returns the attributes that must be registered in the namespace.
func SearchAttributes() []temporal.SearchAttributeKey {
	return []temporal.SearchAttributeKey{attrPhase, attrProvider, attrRegion, attrReason, attrHealthy, attrChanged}
}

// AwaitingConfigReasons returns the reasons for which a Deleting proxy awaits a configuration: retrying will not help
// it until the provider's configuration changes. In other phases such a proxy is Blocked.
func AwaitingConfigReasons() []string {
	return []string{v1.ReasonProviderNotConfigured, v1.ReasonPermanentError}
}

// AwaitingConfigQuery returns a Visibility query for the proxies that need a new configuration of
// provider, which must be a DNS label.
func AwaitingConfigQuery(provider string) string {
	return fmt.Sprintf("WorkflowType = '%s' AND ExecutionStatus = 'Running' AND %s = '%s' AND "+
		"(%s = '%s' OR (%s = '%s' AND %s IN ('%s')))",
		WorkflowType, attrProvider.GetName(), provider, attrPhase.GetName(), v1.PhaseBlocked,
		attrPhase.GetName(), v1.PhaseDeleting, attrReason.GetName(), strings.Join(AwaitingConfigReasons(), "', '"))
}

// WorkflowID returns the workflow ID of a proxy.
func WorkflowID(namespace, name string) string { return idPrefix + namespace + "/" + name }

// IDPrefix returns the workflow ID prefix of a namespace, or of all proxies for "".
func IDPrefix(namespace string) string {
	if namespace == "" {
		return idPrefix
	}
	return idPrefix + namespace + "/"
}

// NamesOf is the inverse of WorkflowID.
func NamesOf(workflowID string) (namespace, name string, err error) {
	return resource.NamesOf(idPrefix, workflowID)
}
