package admission

import (
	"cmp"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/pooluse"
)

// maxInterceptedIdle ends an idle intercepted tunnel whose site the gateway has not seen close a connection. It is
// nginx's default. A client that visits thousands of hosts relies on them to close, or it runs out of files.
const maxInterceptedIdle = 75 * time.Second

// Options configures a Controller.
type Options struct {
	Tokens *access.File      // nil without a tokens file
	Pools  *pooluse.Reporter // nil without Temporal

	Ledger *budget.Ledger

	Pacer *pacing.Pacer
	// CrawlDelay returns the delay in the robots.txt of a host.
	CrawlDelay func(host string) time.Duration

	// Feedback exchanges pauses with clients and other gateways.
	Feedback *feedback.Store
	Pauses   prometheus.Counter
	Logger   *slog.Logger
}

// Controller admits requests. It is safe for concurrent use.
type Controller struct {
	opts    Options
	pacer   *pacing.Pacer
	current atomic.Pointer[limitsInForce]

	plainSites plainSites

	mu           sync.Mutex          // also guards all accounts and slots
	accounts     map[string]*account // by token name
	slots        map[*clientconn.Conn]*slot
	tickets      map[*Ticket]*access.Grant // the grant follows edits of the token
	running      int                       // requests under way
	extraStreams int                       // those of them that share their connection with an earlier one
	queued       int                       // requests that wait for a place
}

// account is what one token holds and waits for.
type account struct {
	counted     map[*slot]struct{}
	abandoned   []*slot // no longer counted; oldest first
	waiting     []*slot // oldest first
	reclaimedAt time.Time
	hasIdle     bool // as of reclaimedAt

	running      int       // requests under way
	tunnels      int       // those of them that are relayed tunnels
	extraStreams int       // those of them that share their connection with an earlier one
	queue        []*Ticket // extra streams that wait; oldest first
}

// New returns a Controller. Call Review once a second.
func New(opts Options, settings Settings) *Controller {
	c := &Controller{
		opts:     opts,
		pacer:    opts.Pacer,
		accounts: map[string]*account{},
		slots:    map[*clientconn.Conn]*slot{},
		tickets:  map[*Ticket]*access.Grant{},
	}
	c.plainSites.latest = lru.New[string, *plainResponses](maxPlainSites)
	c.current.Store(newLimitsInForce(settings))
	opts.Feedback.OnRateLimit(c.takeRateLimit)
	opts.Feedback.OnUnpause(c.takeUnpause)
	return c
}

// Allowance returns how many connections to exits may stay open for a token's HTTP requests.
//
// Through each proxy, that is one for each of its client connections and extra streams, which is what it could
// have there with tunnels. Spares may fill what that leaves of MaxConnectionsPerToken. Idle connections and spares also
// share MaxConnections with the requests under way.
func (c *Controller) Allowance(token string) upstream.Allowance {
	c.mu.Lock()
	defer c.mu.Unlock()
	limits := c.limits()
	allowed := upstream.Allowance{
		Idle:   limits.MaxConnections - c.running,
		Spares: cmp.Or(limits.MaxConnectionsPerToken, limits.MaxConnections),
	}
	if a := c.accounts[token]; a != nil {
		held := len(a.counted) + len(a.abandoned) + a.extraStreams
		allowed.PerProxy = held - a.tunnels
		allowed.Spares -= held
	}
	return allowed
}

// Review ends the requests of revoked tokens, those that a rule refuses and those of clients that have left. It
// refreshes what the others hold.
func (c *Controller) Review() {
	if c.opts.Tokens != nil {
		c.opts.Tokens.Look()
		c.revoke()
	}
	c.enforce()
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.tickets {
		t.review()
	}
	for _, s := range c.slots {
		if s.intercepted != nil {
			s.conn.Retire(maxInterceptedIdle)
		}
	}
}

// CancelAll ends every request.
func (c *Controller) CancelAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.tickets {
		t.Cancel()
	}
}

// CancelRun ends every request of a run.
func (c *Controller) CancelRun(run *runport.Port) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.tickets {
		if t.conn.Run == run {
			t.Cancel()
		}
	}
}

// revoke cancels requests whose token was removed, or no longer allows their upstream, and closes the idle
// connections of removed tokens.
func (c *Controller) revoke() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.slots {
		if grant := CurrentGrant(c.opts.Tokens, s.grant); grant != nil {
			s.grant = grant
		} else {
			s.conn.CloseIfIdle(0)
		}
	}
	for t, old := range c.tickets {
		grant := CurrentGrant(c.opts.Tokens, old)
		exit := t.Exit()
		switch {
		case grant == old:
		case grant == nil, exit != nil && !exit.VisibleTo(grant):
			t.Cancel()
		case exit != nil:
			c.tickets[t] = grant
		}
	}
}

// CurrentGrant follows edits of old's token. It returns nil if the token may no longer use the gateway.
func CurrentGrant(tokens *access.File, old *access.Grant) *access.Grant {
	select {
	case <-old.Over():
	default:
		return old
	}
	grant := tokens.Named(old.Name)
	if old.Removed() || grant == nil || !grant.May(access.ScopeGateway) {
		return nil
	}
	return grant
}
