package activities

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/activities/feedback"
	"github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/activities/instance"
	"github.com/egressfleet/egressfleet/activities/openproxy"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/activities/payload"
	"github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// These types have moved to subpackages.
//
// Deprecated: Use the names on the right.
type (
	Instances          = instance.Activities
	CreateInput        = instance.CreateInput
	Created            = instance.CreateResult
	InstanceRef        = instance.Ref
	OwnRef             = instance.FindInput
	Answer             = instance.Observation
	SecretDigest       = instance.SecretDigest
	DigestInput        = instance.DigestInput
	PrepareInput       = instance.PrepareInput
	Known              = instance.Snapshot
	WatchInput         = instance.WatchInput
	Fault              = providererr.Fault
	Budget             = payload.Budget
	Owners             = ownership.Reader
	OwnerState         = ownership.State
	Orphans            = gc.Activities
	SweepInput         = gc.Input
	SweepReport        = gc.SweepReport
	Finding            = gc.Finding
	SweepMetrics       = gc.SweepMetrics
	Adoption           = adoption.Activities
	Adopters           = adoption.Fleet
	Marked             = adoption.Marks
	AdoptInput         = adoption.Input
	AdoptReport        = adoption.AdoptReport
	Claim              = adoption.Finding
	Drift              = drift.Activities
	Watched            = drift.Fleet
	Expected           = drift.Expected
	Hint               = drift.Hint
	DriftReport        = drift.DriftReport
	DriftInput         = drift.Input
	Health             = health.Activities
	Probed             = health.Fleet
	HealthReport       = health.Report
	Tally              = health.Tally
	BatchReport        = health.BatchReport
	Change             = health.Change
	Failing            = health.Failing
	Replacement        = health.ReplaceInput
	Replaced           = health.ReplaceResult
	ProviderHealthNote = health.Summary
	HealthMetrics      = health.Metrics
	Feedback           = feedback.Activities
	Judged             = feedback.Fleet
	Accused            = feedback.Accused
	FeedbackLook       = feedback.CapacityInput
	Standing           = feedback.Counts
	FeedbackStandings  = feedback.Capacity
	FeedbackVerdict    = feedback.Decision
	FeedbackOrder      = feedback.ActInput
	FeedbackDone       = feedback.ActResult
	FeedbackMetrics    = feedback.Metrics
	OpenProxies        = openproxy.Activities
	Exposed            = openproxy.Fleet
	Aim                = openproxy.Target
	OpenProxyPlan      = openproxy.Plan
	Outside            = openproxy.Outside
	OutsideBatch       = openproxy.BatchInput
	Openings           = openproxy.Counts
	OpenProxyReport    = openproxy.BatchReport
	OpenProxyChange    = openproxy.Change
	OpenProxyMetrics   = openproxy.Metrics
	OpenProxyNote      = openproxy.Summary
	Checks             = providercheck.Activities
	ProviderHealth     = providercheck.Result
	CheckMetrics       = providercheck.Metrics
)

// These constants have moved to subpackages.
//
// Deprecated: Use the names on the right.
const (
	MinAge           = ownership.MinAge
	WhyOwnerClosed   = ownership.ReasonOwnerClosed
	WhyOwnerReplaced = ownership.ReasonOwnerReplaced
	WhyOwnerMissing  = ownership.ReasonOwnerMissing
	WhyAdoptable     = ownership.ReasonAdoptable
	WhyNoUID         = ownership.ReasonNoUID
	WhyNoOwner       = ownership.ReasonNoOwner
	WhyNotPublished  = ownership.ReasonNotPublished
	WhyOtherClosed   = ownership.ReasonOtherClosed
	WhyNotAsked      = ownership.ReasonLookupFailed
	RollPage         = adoption.PageSize
	WhyUnreadable    = adoption.ReasonUnreadable
	WhyContested     = adoption.ReasonContested
	WhyBeingDeleted  = adoption.ReasonBeingDeleted
	CloudInitNone    = adoption.CloudInitNone
	CloudInitSecret  = adoption.CloudInitSecret
	CloudInitDigest  = adoption.CloudInitDigest
	BatchSize        = health.BatchSize
	FeedbackHold     = feedback.ActionHold
	FeedbackReplace  = feedback.ActionReplace
	RefusedBudget    = feedback.RefusedBudget
	RefusedFloor     = feedback.RefusedFloor
	RefusedGone      = feedback.RefusedGone
	OpenBatchSize    = openproxy.BatchSize
)

// ErrOwned has moved.
//
// Deprecated: Use [adoption.ErrOwned].
var ErrOwned = adoption.ErrOwned

// SecretVariable has moved.
//
// Deprecated: Use [instance.SecretVariable].
func SecretVariable(ref v1.SecretRef) string { return instance.SecretVariable(ref) }

// KnownOf has moved.
//
// Deprecated: Use [instance.SnapshotOf].
func KnownOf(inst *providers.Instance) Known { return instance.SnapshotOf(inst) }

// ToApplicationError has moved.
//
// Deprecated: Use [providererr.Encode].
func ToApplicationError(err error) error { return providererr.Encode(err) }

// FaultOf has moved.
//
// Deprecated: Use [providererr.Decode].
func FaultOf(err error) Fault { return providererr.Decode(err) }

// Classified has moved.
//
// Deprecated: Use [providererr.HasClass].
func Classified(err error) bool { return providererr.HasClass(err) }

// ErrorClass has moved.
//
// Deprecated: Use [providererr.ClassOf].
func ErrorClass(err error) providers.Class { return providererr.ClassOf(err) }

// ReportBudget has moved.
//
// Deprecated: Use [payload.NewBudget].
func ReportBudget() Budget { return payload.NewBudget() }

// Take has moved.
//
// Deprecated: Use [payload.Take].
func Take[T any](b *Budget, items []T) []T { return payload.Take(b, items) }

// NewSweepMetrics has moved.
//
// Deprecated: Use [gc.NewSweepMetrics].
func NewSweepMetrics(r prometheus.Registerer) *SweepMetrics { return gc.NewSweepMetrics(r) }

// NewHealthMetrics has moved.
//
// Deprecated: Use [health.NewMetrics].
func NewHealthMetrics(r prometheus.Registerer) *HealthMetrics { return health.NewMetrics(r) }

// NewFeedbackMetrics has moved.
//
// Deprecated: Use [feedback.NewMetrics].
func NewFeedbackMetrics(r prometheus.Registerer) *FeedbackMetrics { return feedback.NewMetrics(r) }

// NewOpenProxyMetrics has moved.
//
// Deprecated: Use [openproxy.NewMetrics].
func NewOpenProxyMetrics(r prometheus.Registerer) *OpenProxyMetrics { return openproxy.NewMetrics(r) }

// NewCheckMetrics has moved.
//
// Deprecated: Use [providercheck.NewMetrics].
func NewCheckMetrics(r prometheus.Registerer) *CheckMetrics { return providercheck.NewMetrics(r) }
