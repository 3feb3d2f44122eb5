// Package fleet is the public Go client for managing proxies directly through Temporal.
// To use the HTTP API instead, see package api/client.
//
// The types are aliases. Their methods and fields are documented in internal/fleet and
// internal/fleet/schedules.
package fleet

import (
	"context"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/internal/fleet/schedules"
)

type (
	// Client applies, reads, updates and deletes the proxies and Pools of one installation, and
	// manages its schedules. It is safe for concurrent use.
	Client = fleet.Client
	// Option configures a Client.
	Option = fleet.Option
	// Request holds a write's idempotency key, precondition and force option.
	Request = fleet.Request
	// Living is the result of Client.Follow.
	Living = fleet.Listing
	// Marked describes an instance by its ownership marks.
	Marked = fleet.Marked
	// OwnerState is the result of Client.Owner.
	OwnerState = fleet.OwnerState
	// Released is the result of Client.Release.
	Released = fleet.Released
	// Schedule describes a periodic workflow.
	Schedule = schedules.Schedule
	// ScheduleState is the status of a schedule in Temporal.
	ScheduleState = schedules.State
)

// Arguments and results of Client.SendFeedback and Client.Bans.
type (
	FeedbackBatch  = fleet.FeedbackBatch
	FeedbackReport = fleet.FeedbackReport
	FeedbackPolicy = fleet.FeedbackPolicy
	Bans           = fleet.Bans
)

// MaxFeedback is the maximum number of reports in a batch.
const MaxFeedback = fleet.MaxFeedback

// Sentinel errors, for errors.Is. Invalid input is reported as a *v1.FieldError.
var (
	ErrNotFound    = fleet.ErrNotFound    // the proxy does not exist
	ErrNoPool      = fleet.ErrNoPool      // an ErrNotFound about a Pool
	ErrConflict    = fleet.ErrConflict    // the proxy's state does not allow the request
	ErrUnavailable = fleet.ErrUnavailable // Temporal or all workers are unreachable; retry
	ErrNoWorker    = fleet.ErrNoWorker    // an ErrUnavailable in which no worker responded
	ErrNoSchedule  = fleet.ErrNoSchedule  // no worker has created the schedule
	ErrNoRun       = fleet.ErrNoRun       // the schedule has no successful run
)

// Error types, for errors.As.
type (
	ConflictError = fleet.ConflictError // an ErrConflict about one field
	LeftError     = fleet.LeftError     // the proxy was deleted without cleanup
	FirstRunError = fleet.FirstRunError // an ErrNoRun before the first run is overdue
)

// New returns a Client. The caller remains responsible for closing c.
func New(c client.Client, installation string, opts ...Option) *Client {
	return fleet.New(c, installation, opts...)
}

// WithTaskQueue overrides the task queue on which workflows start.
func WithTaskQueue(name string) Option { return fleet.WithTaskQueue(name) }

// WithDataConverter sets the converter for memos. It must match the Temporal client's.
func WithDataConverter(dc converter.DataConverter) Option { return fleet.WithDataConverter(dc) }

// WithLag sets the Visibility delay that Client.Follow tolerates. The default is one minute.
func WithLag(d time.Duration) Option { return fleet.WithLag(d) }

// LivingOf returns a Living that points into proxies.
func LivingOf(proxies []v1.Proxy, revision int64) Living { return fleet.NewListing(proxies, revision) }

// FromMarks reconstructs a proxy from an instance's marks, without calling Temporal.
func FromMarks(m Marked) (v1.Proxy, error) { return fleet.FromMarks(m) }

// Running returns project(p) for each of a provider's proxies in phase Running.
func Running[T any](ctx context.Context, c *Client, provider string, project func(v1.Proxy) T) ([]T, error) {
	return fleet.Running(ctx, c, provider, project)
}

// OrphanGC returns the schedule that deletes orphaned instances.
func OrphanGC() Schedule { return schedules.OrphanGC() }

// DriftSweep returns the schedule that detects drift.
func DriftSweep() Schedule { return schedules.DriftSweep() }

// ProviderCheck returns the schedule that checks each provider's backend.
func ProviderCheck() Schedule { return schedules.ProviderCheck() }

// HealthRound returns the schedule that probes every serving proxy.
func HealthRound() Schedule { return schedules.HealthRound() }

// OpenProxyCheck returns the schedule that probes every proxy as an unauthorised client.
func OpenProxyCheck() Schedule { return schedules.OpenProxyCheck() }

// Adoption describes the manually run workflow that recreates proxies from their instances.
func Adoption() Schedule { return schedules.Adoption() }
