package v1

import "time"

// Condition describes one aspect of a Proxy's or a Pool's state, as in Kubernetes.
type Condition struct {
	Type    string          `json:"type"`
	Status  ConditionStatus `json:"status"`
	Reason  string          `json:"reason"` // one CamelCase word
	Message string          `json:"message,omitempty"`
	// LastTransitionTime is when status or reason last changed.
	LastTransitionTime time.Time `json:"lastTransitionTime"`
}

// ConditionStatus is the value of a condition.
type ConditionStatus string

// The values of a condition.
const (
	ConditionTrue    ConditionStatus = "True"
	ConditionFalse   ConditionStatus = "False"
	ConditionUnknown ConditionStatus = "Unknown"
)

// The types of conditions.
const (
	ConditionProvisioned = "Provisioned"
	ConditionHealthy     = "Healthy"
	ConditionHeld        = "Held"
	ConditionDeleting    = "Deleting"
	ConditionOpenProxy   = "OpenProxy"
	// ConditionAdopted is present on a Proxy restored from instance marks, until its spec is
	// applied again.
	ConditionAdopted = "Adopted"
	// ConditionReplacementPending is present while the instance is due to be replaced
	// and has not been deleted yet.
	ConditionReplacementPending = "ReplacementPending"
	// ConditionReplacementStopped is present once replacements for bad health have stopped.
	ConditionReplacementStopped = "ReplacementStopped"
	// ConditionRetiring is present on a member whose Pool will replace it for bad health or bans.
	// Its reason is ReplaceRequested.
	ConditionRetiring = "Retiring"
)

// The reasons of ReplacementPending.
const (
	ReasonReplaceRequested = "ReplaceRequested"
	ReasonSpecChanged      = "SpecChanged"
)

// ReasonNeverHealthy is a reason of ReplacementStopped and Provisioned.
const ReasonNeverHealthy = "NeverHealthy"

// The reasons of Provisioned and Deleting.
const (
	ReasonCreated               = "Created"
	ReasonProvisioning          = "Provisioning"
	ReasonQuotaExceeded         = "QuotaExceeded"
	ReasonMaxInstancesReached   = "MaxInstancesReached"
	ReasonPermanentError        = "PermanentError"
	ReasonTransientError        = "TransientError"
	ReasonCreateFailed          = "CreateFailed"
	ReasonProviderNotConfigured = "ProviderNotConfigured"
	ReasonProviderNotListed     = "ProviderNotListed"
	ReasonProvisioningTimeout   = "ProvisioningTimeout"
	ReasonInstanceLost          = "InstanceLost"
	ReasonInstanceStopped       = "InstanceStopped"
	ReasonInstanceTerminated    = "InstanceTerminated"
	ReasonReplacing             = "Replacing"
	ReasonDraining              = "Draining"
	ReasonForeignInstance       = "ForeignInstance"
	ReasonNotPrepared           = "NotPrepared"
	ReasonInProgress            = "InProgress"
	ReasonStuckDeleting         = "StuckDeleting"
	ReasonLeftBehind            = "LeftBehind"
	// ReasonCloudInitUnknown is also a reason of Adopted.
	ReasonCloudInitUnknown = "CloudInitUnknown"
)

// ReasonInstanceNotRunning is the reason of a Failure whose operation is FailedRun. No condition has it.
const ReasonInstanceNotRunning = "InstanceNotRunning"

// ReasonFromMarks is the reason of Adopted if the marks suffice to create a new instance.
const ReasonFromMarks = "FromMarks"

// The reasons of Healthy, which are the verdicts of a probe.
const (
	ReasonHealthy        = "Healthy"
	ReasonUnreachable    = "Unreachable"
	ReasonAuthRequired   = "AuthRequired"
	ReasonRefused        = "Refused"
	ReasonTLSIntercepted = "TLSIntercepted"
	ReasonProxyTLSFailed = "ProxyTLSFailed"
	ReasonBadResponse    = "BadResponse"
	ReasonNoEgress       = "NoEgress"
	ReasonInconclusive   = "Inconclusive"
	ReasonNoTarget       = "NoTarget"
	ReasonNotProbed      = "NotProbed"
	// ReasonResponding means that the proxy responds, but that no target is up to verify it with.
	ReasonResponding = "Responding"
)

// The reasons of OpenProxy, besides Inconclusive and NoTarget.
const (
	ReasonOpenProxy      = "OpenProxy"
	ReasonClosed         = "Closed"
	ReasonNoSecondProber = "NoSecondProber"
)

// NoSecondProber returns the OpenProxy condition to display for a proxy that has none.
func NoSecondProber() Condition {
	return Condition{
		Type: ConditionOpenProxy, Status: ConditionUnknown, Reason: ReasonNoSecondProber,
		Message: "not checked from an unauthorised address: no second prober has probed it",
	}
}

// Condition returns the condition of a type, and whether there is one.
func (s ProxyStatus) Condition(kind string) (Condition, bool) {
	return findCondition(s.Conditions, kind)
}

// Unverified reports whether the latest probe could not tell if the proxy carries traffic. The
// reason of the Healthy condition is then Responding or Inconclusive. Such a proxy can be in discovery.
func (s ProxyStatus) Unverified() bool {
	c, _ := s.Condition(ConditionHealthy)
	return c.Reason == ReasonResponding || c.Reason == ReasonInconclusive
}

func findCondition(all []Condition, kind string) (Condition, bool) {
	for _, c := range all {
		if c.Type == kind {
			return c, true
		}
	}
	return Condition{}, false
}

// SetCondition adds or replaces the condition of c's type. The transition time changes only with
// the status or reason.
func (s *ProxyStatus) SetCondition(now time.Time, c Condition) {
	c.LastTransitionTime = now
	for i, old := range s.Conditions {
		if old.Type != c.Type {
			continue
		}
		if old.Status == c.Status && old.Reason == c.Reason {
			c.LastTransitionTime = old.LastTransitionTime
		}
		s.Conditions[i] = c
		return
	}
	s.Conditions = append(s.Conditions, c)
}

// DropCondition removes the condition of a type.
func (s *ProxyStatus) DropCondition(kind string) {
	for i, c := range s.Conditions {
		if c.Type == kind {
			s.Conditions = append(s.Conditions[:i], s.Conditions[i+1:]...)
			return
		}
	}
}
