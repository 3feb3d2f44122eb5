package proxy

import (
	"time"

	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/internal/resource"
)

const (
	notFoundThreshold = 2   // a single unexpected NotFound may be wrong (contract §2.2)
	maxTimeline       = 50  // events
	maxDetailLen      = 300 // bytes
	// Text from callers is truncated to these lengths, because Temporal terminates a workflow
	// whose memo exceeds its limit.
	maxMessageLen = 1024
	maxReasonLen  = 64
)

// State is the workflow state that survives continue-as-new. It is serialised: never rename or
// retype a field.
type State struct {
	Spec       v1.ProxySpec      `json:"spec"`
	Labels     map[string]string `json:"labels,omitempty"`
	Generation int64             `json:"generation"`
	CreatedAt  time.Time         `json:"createdAt"`
	// CreatedBy is the ID of the request that created the proxy.
	CreatedBy string         `json:"bornOf,omitempty"`
	Pool      string         `json:"pool,omitempty"` // the owner of a member
	Status    v1.ProxyStatus `json:"status"`

	// LastObserved is the last observed state of the instance.
	LastObserved instance.Snapshot `json:"known"`
	// Creating is set from the start of a Create until the instance's ID is known. Meanwhile an
	// instance may exist.
	Creating bool `json:"creating,omitempty"`
	// Attempt numbers the instances that were requested. Repeats of one Create share it, so that
	// the provider can deduplicate them.
	Attempt int `json:"attempt,omitempty"`
	// CreatedFromHash is the SpecHash of the spec that the instance was created from.
	CreatedFromHash string `json:"madeFrom,omitempty"`
	// AttemptStartedAt is when the current Attempt started or, once Deleting is set, the deletion.
	AttemptStartedAt time.Time `json:"began,omitzero"`
	// Seen is set once a read has returned the instance.
	Seen bool `json:"seen,omitempty"`
	// CreateReturnedAt is when the last Create that may have made an instance returned.
	CreateReturnedAt time.Time `json:"answerAt,omitzero"`
	// RunningSince is the start of the instance's current uptime, or zero if it is not running.
	RunningSince time.Time `json:"ranAt,omitzero"`
	// NotRunningSince is since when the proxy has lacked a running instance, for the metric TimeToRunning.
	NotRunningSince time.Time `json:"wanted,omitzero"`
	// RecentCreates counts the Attempts since an instance last ran for stableUptime. It sets the backoff
	// between creates.
	RecentCreates int `json:"makes,omitempty"`
	// NotFounds counts consecutive NotFounds, and FirstNotFoundAt is the time of the first.
	NotFounds       int       `json:"misses,omitempty"`
	FirstNotFoundAt time.Time `json:"missedAt,omitzero"`
	// Failures counts consecutive rounds that ended in an error. It sets the backoff between them.
	Failures int `json:"failures,omitempty"`
	// DeletingInstance is set once the backend is deleting the instance, so that NotFound is expected.
	DeletingInstance bool `json:"removing,omitempty"`
	// DeleteAcceptedAt is when the provider last accepted a Delete.
	DeleteAcceptedAt time.Time `json:"askedAt,omitzero"`
	// BackedOffAttempt equals Attempt once the workflow has backed off from a create that the backend accepted
	// and failed later, so that it backs off only once; see decideCreateFailed.
	BackedOffAttempt int `json:"lapsed,omitempty"`
	// MissingPrerequisite names the prerequisite of Create, such as an image, that Prepare must fetch.
	MissingPrerequisite string `json:"lacking,omitempty"`
	// MaybeDeleted is set after a Delete of unknown outcome, until the instance is seen again.
	MaybeDeleted bool `json:"maybeDeleted,omitempty"`

	// Deleting is set once the proxy itself is to be deleted. It is never cleared.
	Deleting bool `json:"deleting,omitempty"`
	// SkipCleanup is the reason for closing without deleting the instance.
	SkipCleanup string `json:"skipCleanup,omitempty"`
	// Replace is the condition reason of a requested replacement, until the next Create.
	Replace string `json:"replace,omitempty"`
	// InBackoff is set while the wait is a backoff or a Prepare, which an ordinary hint must not end.
	InBackoff bool `json:"patient,omitempty"`
	// Wait is the unfinished timer that the next run continues.
	Wait *pendingTimer `json:"wait,omitempty"`

	Served    bool      `json:"served,omitempty"`   // the instance may have client connections
	Force     bool      `json:"force,omitempty"`    // it is deleted without a drain
	DrainFrom time.Time `json:"drainFrom,omitzero"` // start of the drain under way
	// Extendable is set while gateways may extend the drain, and ExtendedUntil once one has; see extension.go.
	Extendable    bool      `json:"extendable,omitempty"`
	ExtendedUntil time.Time `json:"extendedUntil,omitzero"`

	// Login, TLS and Secret are the digests of the spec's authRef, tls and secretRef. SecretStale
	// requests another read of them all.
	TLS         *instance.CertificateDigest `json:"tls,omitempty"`
	Login       *instance.LoginDigest       `json:"login,omitempty"`
	Secret      *instance.SecretDigest      `json:"secret,omitempty"`
	SecretStale bool                        `json:"secretStale,omitempty"`

	HoldUntil   time.Time `json:"holdUntil,omitzero"`    // expiry of the hold
	HasRun      bool      `json:"ran,omitempty"`         // the instance has reached Running
	EverHealthy bool      `json:"everHealthy,omitempty"` // the instance has passed a probe
	Undecided   bool      `json:"undecided,omitempty"`   // probes have been inconclusive
	Overdue     string    `json:"overdue,omitempty"`     // name of the missed deadline

	Handled    []string   `json:"handled,omitempty"` // IDs of the latest applied updates
	Timeline   []v1.Event `json:"timeline,omitempty"`
	Messages   int64      `json:"messages,omitempty"`  // signals handled by all runs
	Published  string     `json:"published,omitempty"` // digest of the memo
	Searchable attributes `json:"searchable"`          // the search attributes as last upserted

	// These reflect the run's version; see versions.go. They are part of the state so that
	// decisions stay pure, and are not serialised.
	version8, lacksDrain bool
}

// pendingTimer is a timer that survives continue-as-new. It is serialised.
type pendingTimer struct {
	Pace  interval  `json:"pace"`
	Until time.Time `json:"until"`
}

// hasObsoleteCreate reports whether a Create of unknown outcome asked for an instance that is no
// longer wanted.
//
// Such a Create is normally resolved by repeating it: the provider returns the instance if the first
// call made one. That would be wrong once the proxy is being deleted, and after a change of the spec
// the repeat could go to another zone and leave the first instance running unrecorded. The instance
// is searched for by UID instead, before anything else happens.
func (s State) hasObsoleteCreate() bool { return s.Creating && (s.Deleting || !s.matchesSpec()) }

// matchesSpec reports whether the instance is what the spec asks for. It assumes so while a secret
// has not been read, so that an unreadable secret never costs an instance.
func (s State) matchesSpec() bool {
	if !s.digestsKnown() {
		return true
	}
	return MatchesSpecHash(s.CreatedFromHash, s.Spec, s.userData()) && s.hasSpecLogin() && s.hasSpecCertificate()
}

// replaceReason returns why inst must be replaced, or "".
func (s State) replaceReason(inst *providers.Instance) string {
	switch inst.State {
	case providers.StateRunning, providers.StateProvisioning:
	case providers.StateTerminated:
		return v1.ReasonInstanceTerminated
	case providers.StateStopped:
		return v1.ReasonInstanceStopped
	default: // the contract treats unknown states as Stopped
		return v1.ReasonInstanceStopped
	}
	if s.DeletingInstance || s.Replace != "" || !s.matchesSpec() {
		return v1.ReasonReplacing
	}
	return ""
}

// phase derives the phase for a round that takes no action.
func (s State) phase() v1.Phase {
	switch {
	case s.Deleting:
		return v1.PhaseDeleting
	case s.DeletingInstance, s.MaybeDeleted:
		return v1.PhaseReplacing
	case s.Status.ProviderID == "":
		return v1.PhasePending
	case s.LastObserved.State == providers.StateRunning && s.LastObserved.IP != "":
		return v1.PhaseRunning
	default:
		return v1.PhaseProvisioning
	}
}

func (s *State) addEvent(e v1.Event) {
	e.Detail = plaintext.Truncate(e.Detail, maxDetailLen)
	s.Timeline = resource.AppendLatest(s.Timeline, e, maxTimeline)
}
