package gateway

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/egressfleet/egressfleet/api/feedback"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// closeReason is why a tunnel should close, and a metric label.
type closeReason string

const (
	closeForDrain    closeReason = "drain"
	closeForShutdown closeReason = "shutdown"
	closeForBan      closeReason = "ban"
	closeForAge      closeReason = "age"
	closeForLimit    closeReason = "limit"
)

// tunnelClosing decides which tunnels should close, and by when. Each tunnel's relay.Closer then
// finds a moment between two requests.
type tunnelClosing struct {
	view        balancer.View
	bans        *feedback.Box
	maxAge      time.Duration
	siteWait    time.Duration
	closed, cut *prometheus.CounterVec

	mu         sync.Mutex // also guards the fields of the tunnels
	tunnels    map[*openTunnel]struct{}
	shutdownAt time.Time // the end of the grace period; zero until the gateway stops
}

// openTunnel is a tunnel that is being relayed.
type openTunnel struct {
	closer   *relay.Closer
	gate     *tunnelGate
	turn     *pacing.Turn
	exit     *balancer.Candidate
	expires  time.Time // zero without a maximum age
	drainEnd time.Time // zero unless the exit is draining, or was until it went
	reason   closeReason
}

func newTunnelClosing(opts Options) *tunnelClosing {
	factory := promauto.With(opts.Metrics)
	c := &tunnelClosing{
		view: opts.View, bans: opts.Bans, maxAge: opts.Limits.MaxTunnelAge, siteWait: opts.Limits.SiteWait,
		tunnels: map[*openTunnel]struct{}{},
		closed: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_gateway_tunnels_closed_total", Help: "Tunnels that the gateway closed between requests.",
		}, []string{"reason"}),
		cut: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_gateway_tunnels_cut_total",
			Help: "Tunnels that were still in use at the end of a drain or of the shutdown grace period.",
		}, []string{"reason"}),
	}
	for _, reason := range []closeReason{closeForDrain, closeForShutdown} {
		c.cut.WithLabelValues(string(reason))
	}
	for _, reason := range []closeReason{closeForDrain, closeForShutdown, closeForBan, closeForAge, closeForLimit} {
		c.closed.WithLabelValues(string(reason))
	}
	return c
}

// track adds a tunnel. Call untrack when it has ended.
func (c *tunnelClosing) track(closer *relay.Closer, gate *tunnelGate) (untrack func()) {
	r := gate.request
	t := &openTunnel{closer: closer, gate: gate, turn: r.visit.turn, exit: r.exit.Load()}
	if c.maxAge > 0 {
		// Up to a tenth more, so that tunnels that were opened together do not all stall together.
		t.expires = time.Now().Add(c.maxAge).Add(rand.N(c.maxAge/10 + 1)) //nolint:gosec // not a secret
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tunnels[t] = struct{}{}
	if !c.shutdownAt.IsZero() { // the grace period may end before the next review
		c.updateGoal(t, false)
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.tunnels, t)
		switch closer.Outcome() {
		case relay.Closed:
			c.closed.WithLabelValues(string(t.reason)).Inc()
		case relay.Cut:
			c.cut.WithLabelValues(string(t.reason)).Inc()
		case relay.Ended:
		}
	}
}

// shutDown tells every tunnel when it will be cut.
func (c *tunnelClosing) shutDown(deadline time.Time) {
	c.mu.Lock()
	c.shutdownAt = deadline
	c.mu.Unlock()
	c.review()
}

// review brings the goal of every tunnel up to date.
func (c *tunnelClosing) review() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.tunnels) == 0 {
		return
	}
	drains, stale := c.drains()
	now := time.Now()
	for t := range c.tunnels {
		if t.closer.Outcome() != relay.Ended {
			continue // it keeps the reason that led to its outcome
		}
		t.followDrain(drains, now)
		c.updateGoal(t, stale && t.drainEnd.Before(now))
	}
}

func (c *tunnelClosing) updateGoal(t *openTunnel, overdue bool) {
	goal, reason := closeCauses{
		drainEnd: t.drainEnd, overdue: overdue, shutdownAt: c.shutdownAt,
		banned:  c.bans.For(t.gate.request.target.Host)(t.exit.ExitID),
		expired: !t.expires.IsZero() && !time.Now().Before(t.expires),
		limited: t.turn.Wanted() || t.gate.Delay() > c.siteWait,
	}.goal()
	if reason != "" {
		t.reason = reason
	}
	t.closer.SetGoal(goal)
	t.gate.setCutTime(goal.Deadline)
}

// instance identifies one instance of a fleet proxy. The proxy keeps its name when that is replaced.
type instance struct {
	namespace, name, ip string
	createdAt           int64
}

func instanceOf(p *v1.Proxy) instance {
	return instance{p.Metadata.Namespace, p.Metadata.Name, p.Status.IP, p.Status.InstanceCreatedAt.UnixMilli()}
}

// drains returns every instance in the view with the end of its drain, which is zero for most. The
// table is of no use here, because it omits draining proxies.
func (c *tunnelClosing) drains() (ends map[instance]time.Time, stale bool) {
	if c.view == nil {
		return nil, false
	}
	state, ok := c.view.Current()
	if !ok {
		return nil, false
	}
	ends = make(map[instance]time.Time, len(state.Proxies))
	for _, p := range state.Proxies {
		ends[instanceOf(p)] = p.Status.DrainUntil
	}
	return ends, state.Stale
}

// followDrain updates drainEnd, since a drain can be extended, shortened or cancelled.
func (t *openTunnel) followDrain(drains map[instance]time.Time, now time.Time) {
	if t.exit.Resource == nil {
		return
	}
	if end, exists := drains[instanceOf(t.exit.Resource)]; exists {
		t.drainEnd = end
	} else if t.drainEnd.After(now) {
		t.drainEnd = now // the drain was ended early
	}
}

// closeCauses is everything that can make a tunnel close.
type closeCauses struct {
	drainEnd, shutdownAt time.Time
	banned, expired      bool
	// limited is set if another request waits for the site's concurrency, or if a pause is too long to
	// wait out in the tunnel. A new tunnel is then told how long it is.
	limited bool
	overdue bool // drainEnd has passed, but the view is stale
}

// goal returns the zero Goal if the tunnel may stay open. The reason is that of the deadline, if any.
func (c closeCauses) goal() (relay.Goal, closeReason) {
	draining, stopping := !c.drainEnd.IsZero(), !c.shutdownAt.IsZero()
	soon := c.banned || c.expired || c.limited
	switch {
	case draining && !c.overdue && (!stopping || c.drainEnd.Before(c.shutdownAt)):
		return relay.Goal{Soon: soon, Deadline: c.drainEnd}, closeForDrain
	case stopping:
		return relay.Goal{Soon: soon, Deadline: c.shutdownAt}, closeForShutdown
	case draining:
		// The deadline has passed, but a drain does not end while Temporal is down.
		return relay.Goal{Soon: true}, closeForDrain
	default:
		return relay.Goal{Soon: soon}, c.reasonWithoutDeadline()
	}
}

func (c closeCauses) reasonWithoutDeadline() closeReason {
	switch {
	case c.banned:
		return closeForBan
	case c.expired:
		return closeForAge
	case c.limited:
		return closeForLimit
	default:
		return ""
	}
}
