// Package closing decides which open tunnels should close, and by when. Each tunnel's relay.Closer then
// finds a moment between two requests. The package also extends the drain of an exit that still carries a response.
package closing

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// leaveGrace is how long a tunnel that must leave its exit may look for a harmless moment. After that, its next
// request is its last.
const leaveGrace = 10 * time.Second

// finalGrace ends HTTP/2 through a banned or ejected exit whatever it carries, because very short requests cannot be
// told from a download. Age has no such limit, or a long download could never finish.
const finalGrace = 5 * time.Minute

// Options configures a Tracker.
type Options struct {
	View        balancer.View          // nil without Temporal
	Closed, Cut *prometheus.CounterVec // by reason
}

// Tracker knows the open tunnels. It is safe for concurrent use.
type Tracker struct {
	opts Options

	mu         sync.Mutex // also guards the fields of the tunnels
	tunnels    map[*openTunnel]struct{}
	maxAge     time.Duration // 0 is unlimited
	replaced   bool          // from HandOver until ShutDown
	shutdownAt time.Time     // the end of the grace period; zero until the gateway stops
}

// Tunnel is a tunnel that is being relayed.
type Tunnel struct {
	Closer *relay.Closer
	Ticket *admission.Ticket
	Gate   *admission.Gate
	Client *clientconn.Conn
}

type openTunnel struct {
	Tunnel
	opened   time.Time
	extraAge float64   // the part of the maximum age by which this tunnel may exceed it
	drainEnd time.Time // zero unless the exit is draining, or was until it went
	reason   reason
	overdue  bool // see causes
	crowded  bool // likewise
	overtime bool // likewise

	// A ban and an ejection are timed by themselves, because they end transfers that age does not. On a shared
	// clock, a tunnel that has long been over-age would have used up their grace before they began.
	leaving stopwatch // of causes.mustLeave
	banned  stopwatch
	ejected stopwatch
}

func (t *openTunnel) expiry(maxAge time.Duration) time.Time {
	return t.opened.Add(maxAge).Add(time.Duration(float64(maxAge) * t.extraAge))
}

// stopwatch measures how long a condition has held without a break.
type stopwatch struct {
	since time.Time // zero while the condition does not hold
}

func (s *stopwatch) update(holds bool, now time.Time) (heldFor time.Duration) {
	if !holds {
		s.since = time.Time{}
		return 0
	}
	if s.since.IsZero() {
		s.since = now
	}
	return now.Sub(s.since)
}

// New returns a Tracker. Call Review once a second.
func New(opts Options) *Tracker {
	for _, r := range []reason{forDrain, forShutdown, forBan, forEjection, forAge} {
		opts.Closed.WithLabelValues(string(r))
		opts.Cut.WithLabelValues(string(r))
	}
	opts.Closed.WithLabelValues(string(forLimit))
	return &Tracker{opts: opts, tunnels: map[*openTunnel]struct{}{}}
}

// Track adds a tunnel. Call untrack when it has ended, before its ticket is released.
func (c *Tracker) Track(tunnel Tunnel) (untrack func()) {
	t := &openTunnel{Tunnel: tunnel, opened: time.Now()}
	// Up to a tenth more, so that tunnels that were opened together do not all stall together.
	t.extraAge = rand.Float64() / 10 //nolint:gosec // not a secret
	t.Client.SetTunnel(&clientconn.Tunnel{IdleSince: t.Closer.IdleSince, Retire: func() { c.retire(t) }})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tunnels[t] = struct{}{}
	if !c.shutdownAt.IsZero() { // the grace period may end before the next review
		c.updateGoal(t, time.Now())
	}
	return func() { c.untrack(t) }
}

func (c *Tracker) retire(t *openTunnel) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, isOpen := c.tunnels[t]; isOpen {
		t.crowded = true
		c.updateGoal(t, time.Now())
	}
}

func (c *Tracker) untrack(t *openTunnel) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.tunnels, t)
	switch t.Closer.Outcome() {
	case relay.Closed:
		c.opts.Closed.WithLabelValues(string(t.reason)).Inc()
	case relay.Cut:
		c.opts.Cut.WithLabelValues(string(t.reason)).Inc()
	case relay.Ended:
	}
}

// SetMaxAge sets the age at which tunnels are closed, also for those that are open. 0 is unlimited.
func (c *Tracker) SetMaxAge(age time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.maxAge = age
}

// HandOver closes each tunnel between two requests, so that its client connects to the gateway's successor.
// With a deadline to wait for, a silence that may be a pause in a response is no reason to close.
func (c *Tracker) HandOver(deadline time.Time) {
	c.closeBy(deadline, true)
}

// ShutDown tells every tunnel when it will be cut.
func (c *Tracker) ShutDown(deadline time.Time) {
	c.closeBy(deadline, false)
}

func (c *Tracker) closeBy(deadline time.Time, replaced bool) {
	c.mu.Lock()
	c.replaced = replaced
	c.shutdownAt = deadline
	c.mu.Unlock()
	c.Review()
}

// Review brings the goal of every tunnel up to date.
func (c *Tracker) Review() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.tunnels) == 0 {
		return
	}
	drains, stale := c.drains()
	now := time.Now()
	for t := range c.tunnels {
		if t.Closer.Outcome() != relay.Ended {
			continue // it keeps the reason that led to its outcome
		}
		t.followDrain(drains, now)
		t.overdue = stale && t.drainEnd.Before(now)
		c.updateGoal(t, now)
	}
}

func (c *Tracker) updateGoal(t *openTunnel, now time.Time) {
	exit := t.Ticket.Exit()
	selection := t.Ticket.Selection()
	current := causes{
		drainEnd:   t.drainEnd,
		overdue:    t.overdue,
		overtime:   t.overtime,
		crowded:    t.crowded,
		shutdownAt: c.shutdownAt,
		banned:     selection.IsBanned(exit),
		expired:    c.maxAge > 0 && !now.Before(t.expiry(c.maxAge)),
		replaced:   c.replaced,
		limited:    t.Gate.ShouldYield(),
	}
	if exit.IsEjected() {
		// An exit that refuses new connections may still carry its old ones, which is better than no exit.
		current.ejected = selection.HasWorkingExit()
	}
	leavingFor := t.leaving.update(current.mustLeave(), now)
	bannedFor := t.banned.update(current.banned, now)
	ejectedFor := t.ejected.update(current.ejected, now)
	current.leaveGraceOver = leavingFor >= leaveGrace
	current.finalGraceOver = max(bannedFor, ejectedFor) >= finalGrace
	current.exitDown = ejectedFor >= leaveGrace

	goal, why := current.goal()
	if why != "" {
		t.reason = why
	}
	t.Closer.SetGoal(goal)
	t.Gate.SetCutTime(goal.Deadline)
}
