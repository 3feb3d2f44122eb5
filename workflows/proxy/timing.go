package proxy

import (
	"time"

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// The workflow branches on these durations, so making them configurable would break replay.
const (
	// MaxRunAge limits how long a run stays on its version. Temporal would suggest
	// continue-as-new for an idle proxy only after about a year.
	MaxRunAge = 7 * 24 * time.Hour
	// deleteInterval is the minimum time between Deletes of one instance.
	deleteInterval = 2 * time.Minute

	// steadyPoll is only a fallback: the drift sweep detects a loss sooner, with one listing per
	// provider.
	steadyPoll = time.Hour

	// confirmAfter is the minimum time between two NotFounds that confirm a loss.
	confirmAfter = 4 * time.Second
	// consistencyWindow is how long a backend may take to show a new instance.
	consistencyWindow = time.Minute
	// stableUptime is the uptime that resets the recreate backoff.
	stableUptime = 10 * time.Minute
	// The first short-lived instance is recreated at once. Later ones back off between these
	// bounds.
	minRecreateDelay = 30 * time.Second
	maxRecreateDelay = 5 * time.Minute
	// After crashLoopAfter short-lived instances, one is created per crashLoopInterval.
	crashLoopAfter    = 10
	crashLoopInterval = time.Hour

	defaultProvisioning = v1.DefaultProvisioning
	defaultFirstHealthy = v1.DefaultFirstHealthy
	defaultDelete       = v1.DefaultDelete
)

// interval names an entry of Timing. Plans hold names rather than durations, so that decide does
// not depend on configuration. The values are serialised.
type interval string

const (
	intervalBusy     interval = "busy"
	intervalSteady   interval = "steady"
	intervalConfirm  interval = "confirm"
	intervalRetry    interval = "retry"
	intervalQuota    interval = "quota"
	intervalBlocked  interval = "probe"
	intervalRecreate interval = "remake"
	intervalSecret   interval = "secret"
)

// summary returns the label of a watch or timer in the Temporal Web UI.
func (p interval) summary(status v1.ProxyStatus) string {
	switch p {
	case intervalBusy:
		if status.Draining() {
			return "watch the instance while it drains"
		}
		if status.Phase == v1.PhaseDeleting || status.Phase == v1.PhaseReplacing {
			return "wait until the instance is gone"
		}
		return "wait until the instance runs"
	case intervalSteady:
		return "watch the running instance; each attempt is a poll"
	case intervalConfirm:
		return "wait to confirm NotFound"
	case intervalQuota:
		return "wait for quota"
	case intervalBlocked:
		return "blocked: wait for a change, or retry in an hour"
	case intervalRecreate:
		return "back off after short-lived instances"
	case intervalSecret:
		return "watch the running instance until its secret is read again"
	case intervalRetry:
	}
	return "back off after a provider error"
}

// PollSchedule is a polling schedule. The delay starts at Poll and doubles up to Max. A watch returns
// after Lease even if nothing changed.
type PollSchedule struct{ Poll, Max, Lease time.Duration }

// Timing holds the workflow's intervals and timeouts. No branch depends on them, so workers may
// differ. Poll must not be zero, because a zero timer records no event.
type Timing struct {
	Busy     PollSchedule // watching an instance that is being created or deleted
	Steady   PollSchedule // watching a running instance
	Confirm  PollSchedule // after an unexpected NotFound
	Retry    PollSchedule // after a transient error
	Quota    PollSchedule // after a quota error or a rejected Delete
	Blocked  PollSchedule // the retries of a Blocked proxy; unrelated to health probes
	Recreate PollSchedule // between creates, after short-lived instances
	Secret   PollSchedule // watching a running instance whose secret is unreadable

	Create activities.Limits // one Create
	Call   activities.Limits // any other provider call
	// Prepare limits one Prepare, which must also keep reporting progress.
	Prepare activities.Limits
	Watch   activities.Limits // one attempt of a watch
	// TolerateErrorsFor is how long that attempt retries transient errors. It must be below Look.Attempt.
	TolerateErrorsFor time.Duration
	// MaxWatchAttempts limits the attempts of a watch; 0 means no limit.
	MaxWatchAttempts int32
}

// DefaultTiming returns the production timing.
func DefaultTiming() Timing {
	const lease = 12 * time.Hour
	return Timing{
		Busy:              PollSchedule{10 * time.Second, 10 * time.Second, 2 * time.Minute},
		Steady:            PollSchedule{steadyPoll, steadyPoll, lease},
		Confirm:           PollSchedule{5 * time.Second, 5 * time.Second, 0},
		Retry:             PollSchedule{30 * time.Second, 5 * time.Minute, lease},
		Quota:             PollSchedule{5 * time.Minute, 5 * time.Minute, lease},
		Blocked:           PollSchedule{time.Hour, time.Hour, lease},
		Recreate:          PollSchedule{minRecreateDelay, maxRecreateDelay, 0},
		Secret:            PollSchedule{time.Minute, time.Minute, 5 * time.Minute},
		Create:            activities.Limits{Attempt: 6 * time.Minute, Total: 9 * time.Minute},
		Call:              activities.Limits{Attempt: 30 * time.Second, Total: 3 * time.Minute},
		Prepare:           activities.Limits{Attempt: 6 * time.Hour, Total: 24 * time.Hour},
		Watch:             activities.Limits{Attempt: 2 * time.Minute, Total: 2 * time.Minute},
		TolerateErrorsFor: time.Minute,
	}
}

// WithSteadyPoll returns t with the given poll interval for running instances.
func (t Timing) WithSteadyPoll(d time.Duration) Timing {
	t.Steady.Poll = d
	t.Steady.Max = d
	return t
}

func (t Timing) of(p interval) PollSchedule {
	switch p {
	case intervalBusy:
		return t.Busy
	case intervalSteady:
		return t.Steady
	case intervalConfirm:
		return t.Confirm
	case intervalRetry:
		return t.Retry
	case intervalQuota:
		return t.Quota
	case intervalBlocked:
		return t.Blocked
	case intervalRecreate:
		return t.Recreate
	case intervalSecret:
		return t.Secret
	default:
		return t.Retry
	}
}

// backoff returns the nth consecutive delay of an interval.
func (t Timing) backoff(p interval, n int) time.Duration {
	return exponential(t.of(p).Poll, t.of(p).Max, n)
}

// exponential returns first doubled n-1 times, capped at limit.
func exponential(first, limit time.Duration, n int) time.Duration {
	for ; n > 1 && first < limit; n-- {
		first = min(2*first, limit)
	}
	return first
}

// watchLimits allows for the lease, its jitter and a final read.
func (t Timing) watchLimits(p PollSchedule) activities.Limits {
	return activities.Limits{Attempt: t.Watch.Attempt, Total: 2*p.Lease + 2*p.Max + t.Watch.Total}
}
