package v1

import "time"

// PoolPhase summarises a Pool's conditions.
type PoolPhase string

// The phases of a Pool.
const (
	PoolProgressing PoolPhase = "Progressing" // a requested change is under way
	PoolReady       PoolPhase = "Ready"       // enough members are ready; rotation may be under way
	PoolDegraded    PoolPhase = "Degraded"    // members that were ready no longer are, or none is verified
	PoolStalled     PoolPhase = "Stalled"     // needed members cannot be created or do not become ready
	PoolIdle        PoolPhase = "Idle"        // shrunk until the next request
	PoolDeleting    PoolPhase = "Deleting"
)

// PoolPhases returns all phases of a Pool.
func PoolPhases() []PoolPhase {
	return []PoolPhase{PoolProgressing, PoolReady, PoolDegraded, PoolStalled, PoolIdle, PoolDeleting}
}

// PoolStatus is the observed state of a Pool. It is stored in workflow histories: never rename or
// retype a field.
type PoolStatus struct {
	Phase              PoolPhase `json:"phase,omitempty"`
	ObservedGeneration int64     `json:"observedGeneration,omitempty"`
	// DesiredReplicas is spec.replicas, or spec.idle.replicas while the Pool is idle.
	DesiredReplicas int `json:"desiredReplicas"`
	// Replicas counts the members, except those in DeletingReplicas.
	Replicas      int `json:"replicas"`
	ReadyReplicas int `json:"readyReplicas"`
	// UpdatedReplicas counts the members that have the current template and secrets, and are
	// newer than the last rotate request.
	UpdatedReplicas  int `json:"updatedReplicas"`
	DeletingReplicas int `json:"deletingReplicas"` // draining or being deleted
	// StrandedReplicas counts the members that are down with most of their spread entry, or whose
	// instance cannot be deleted. Each is also in Replicas or DeletingReplicas.
	StrandedReplicas int `json:"strandedReplicas,omitempty"`
	DistinctExitIPs  int `json:"distinctExitIPs"` // of the ready members
	// BanningSite is the site that the ExitsBanned condition is about.
	BanningSite string `json:"banningSite,omitempty"`
	// MaxCreatesPerHour is the limit in effect.
	MaxCreatesPerHour int            `json:"maxCreatesPerHour,omitempty"`
	NextRotationAt    time.Time      `json:"nextRotationAt,omitzero"` // when the next member is due for its age
	Spread            []SpreadStatus `json:"spread,omitempty"`        // one for each of PoolSpec.Entries
	// Places is where the members run, as of the last change of the status. An idle Pool keeps those that it had, so
	// that a request for one of them wakes it.
	Places     []Place     `json:"places,omitempty"`
	Conditions []Condition `json:"conditions,omitempty"`
}

// Place is where an instance runs. Region and Zone are as in Proxy.Placed, and empty if they are unknown.
type Place struct {
	Provider string `json:"provider"`
	Region   string `json:"region,omitempty"`
	Zone     string `json:"zone,omitempty"`
}

// SpreadStatus is the state of one spread entry.
type SpreadStatus struct {
	Provider      string    `json:"provider"`
	Placement     Placement `json:"placement,omitzero"`
	Replicas      int       `json:"replicas"`
	ReadyReplicas int       `json:"readyReplicas"`
	// Reason and Message are set while members fail here. The entry gets none until RetryAt,
	// and then one at a time.
	Reason  string    `json:"reason,omitempty"`
	Message string    `json:"message,omitempty"`
	RetryAt time.Time `json:"retryAt,omitzero"`
	// Cause qualifies the reason CreateFailed. It is the reason of the member's Failure, such as QuotaExceeded.
	Cause string `json:"cause,omitempty"`
}

// The types of a Pool's conditions, besides Deleting. Only the first two are always present; the
// others are present while they are true.
const (
	ConditionAvailable   = "Available"
	ConditionProgressing = "Progressing"
	ConditionStalled     = "Stalled"
	// ConditionSpreadDegraded means that members fail on some spread entry. Its reason is that of
	// the entry's SpreadStatus.
	ConditionSpreadDegraded  = "SpreadDegraded"
	ConditionMembersStranded = "MembersStranded" // see PoolStatus.StrandedReplicas
	ConditionMaxAgeExceeded  = "MaxAgeExceeded"
	// ConditionMembersUnverified means that the probes cannot tell whether some ready members carry traffic.
	ConditionMembersUnverified = "MembersUnverified"

	ConditionCertificateExpiring = "CertificateExpiring"
	ConditionExitsReused         = "ExitsReused"
	ConditionExitsBanned         = "ExitsBanned" // see PoolStatus.BanningSite
	ConditionIdle                = "Idle"
)

// The reasons of Available.
const (
	ReasonEnoughReady = "EnoughReady"
	ReasonTooFewReady = "TooFewReady"
	// ReasonNoneVerified means that enough members are ready, but that the latest probes have confirmed
	// none of them. Available is then Unknown.
	ReasonNoneVerified = "NoneVerified"
)

// The reasons of MembersUnverified.
const (
	ReasonProbeTargetDown    = "ProbeTargetDown"    // the members respond, but no target is up to test them with
	ReasonProbesInconclusive = "ProbesInconclusive" // the probes cannot even tell whether some of them run
)

// The reasons of Progressing. It is false with Complete.
const (
	ReasonScaling    = "Scaling"
	ReasonRollingOut = "RollingOut" // after a template or secret change, or a rotate request
	ReasonRotating   = "Rotating"   // members are replaced for age, health, bans, exits or balance
	ReasonComplete   = "Complete"
)

// The reasons of Stalled. It may also have the Provisioned reason of a failing member, such as
// QuotaExceeded.
const (
	ReasonMembersNotReady    = "MembersNotReady"
	ReasonCreateLimitReached = "CreateLimitReached"
	ReasonSecretUnreadable   = "SecretUnreadable"
	ReasonWaitingForDeletes  = "WaitingForDeletes"
	// ReasonMembersUnhealthy means that most of an entry's members have been down for replaceAfter.
	ReasonMembersUnhealthy = "MembersUnhealthy"
	// ReasonMembersUnstable means that new members become ready, and fail soon afterwards.
	ReasonMembersUnstable = "MembersUnstable"
	// ReasonWaitingForProbes means that new members respond, but that no probe has verified them.
	ReasonWaitingForProbes = "WaitingForProbes"
	// ReasonWaitingForHolds means that held members use up maxUnavailable, and there is no surge.
	ReasonWaitingForHolds = "WaitingForHolds"
	// ReasonVisibilityUnavailable means that Temporal Visibility is down or behind, so the gateways
	// cannot learn of new members.
	ReasonVisibilityUnavailable = "VisibilityUnavailable"
)

// The reasons of MembersStranded.
const (
	ReasonDeletesFailing = "DeletesFailing" // their provider does not delete them
	ReasonEntryDown      = "EntryDown"      // they stay, and may recover, until their replacements are ready
)

// ReasonCertificateExpiring is the reason of CertificateExpiring.
const ReasonCertificateExpiring = "CertificateExpiring"

// Reasons of MaxAgeExceeded.
const (
	ReasonRotationBehind      = "RotationBehind"
	ReasonWaitingForResponses = "WaitingForResponses" // an extended drain explains the delay, which is no fault
)

// The reasons of ExitsReused.
const (
	ReasonSharedExit       = "SharedExit"       // members have one exit IP, so replacing them cannot change it
	ReasonRetriesExhausted = "RetriesExhausted" // new members keep getting banned or just-released exit IPs
)

// The reasons of ExitsBanned.
const (
	ReasonMostExitsBanned = "MostExitsBanned" // one site has banned more than half of the ready members' exit IPs
	// ReasonSiteRefusesCrawl means that a site has banned fresh exit IPs too, so that its bans no
	// longer count towards Rotation.MaxBans.
	ReasonSiteRefusesCrawl = "SiteRefusesCrawl"
)

// ReasonUnused is the reason of Idle.
const ReasonUnused = "Unused"

// Condition returns the condition of a type, and whether there is one.
func (s PoolStatus) Condition(kind string) (Condition, bool) {
	return findCondition(s.Conditions, kind)
}

// Settled reports whether every requested change has taken effect, and enough members are ready.
// Old members may still be draining. The members need not be verified, so that an outage of the probe
// target does not fail everything that waits for an unchanged Pool, such as a restart.
func (p Pool) Settled() bool {
	c, _ := p.Status.Condition(ConditionProgressing)
	available, _ := p.Status.Condition(ConditionAvailable)
	enoughReady := available.Status == ConditionTrue || available.Reason == ReasonNoneVerified
	return p.Status.ObservedGeneration >= p.Metadata.Generation && p.Status.Phase != PoolDeleting &&
		enoughReady && (c.Reason == ReasonComplete || c.Reason == ReasonRotating)
}

// Asleep reports whether the Pool has shrunk for lack of use.
func (p Pool) Asleep() bool {
	_, idle := p.Status.Condition(ConditionIdle)
	return idle
}

// MissingPool is a Pool that has members but no workflow.
type MissingPool struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Members   int    `json:"members"`
}
