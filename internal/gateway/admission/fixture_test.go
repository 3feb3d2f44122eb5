package admission

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

const (
	shop   = "shop.invalid"
	exitID = "203.0.113.1"
)

type testConn struct {
	net.Conn
	hungUp  bool
	closing bool // by clientconn.Conn.CloseIfIdle
}

func (c *testConn) HasHungUp() bool { return c.hungUp }

func (c *testConn) SetReadDeadline(time.Time) error {
	c.closing = true
	return nil
}

// fixture is a Controller alone, for orders of events that the tests of package gateway cannot arrange.
type fixture struct {
	*Controller
	t    *testing.T
	logs output.Log
}

// simulate runs test with some rules of gateway.sites, and a simulated clock.
func simulate(t *testing.T, rules string, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) { test(t, newFixture(t, rules, pacing.New())) })
}

func newFixture(t *testing.T, rules string, pacer *pacing.Pacer) *fixture {
	f := &fixture{t: t}
	log := slog.New(slog.NewTextHandler(&f.logs, nil))
	f.Controller = New(Options{
		Ledger:   budget.NewLedger(budget.Options{InTemporal: true}),
		Pacer:    pacer,
		Feedback: feedback.New(nil, feedback.Options{Logger: log, Clock: fleetview.SystemClock{}}),
		Pauses:   prometheus.NewCounter(prometheus.CounterOpts{Name: "pauses"}),
		Logger:   log,
	}, Settings{Limits: Limits{MaxConnections: 10, WakeTimeout: time.Minute, SiteWait: time.Hour}})
	f.setRules(rules)
	return f
}

func (f *fixture) setRules(text string) {
	rules, err := siterule.Parse(text, nil)
	require.NoError(f.t, err)
	f.Configure(Settings{Limits: f.limits().Limits, Sites: rules, SharedRate: true})
}

// pause reports that a host has asked the exit to wait for a minute.
func (f *fixture) pause(host string) {
	f.takeRateLimit(feedback.RateLimit{Domain: host, Exit: exitID, At: time.Now(), RetryAfter: time.Minute})
}

// client is a connection with one request for the shop.
type client struct {
	*Ticket
	ctx    context.Context
	socket testConn
}

func (f *fixture) connect() *client {
	c := new(client)
	conn := new(clientconn.Conn)
	conn.Conn = &c.socket
	c.ctx, c.Ticket = f.NewTicket(f.t.Context(), conn)
	return c
}

func (c *client) ask(r Request) error {
	r.Grant = access.Everything()
	r.Site = c.controller.Site(shop, shop)
	r.OnReview = func() {}
	return c.Admit(c.ctx, r)
}

func (f *fixture) admit(r Request) *client {
	c := f.connect()
	require.NoError(f.t, c.ask(r))
	return c
}

func (f *fixture) openTunnel() (*client, *Gate) {
	c := f.admit(Request{Tunnel: true})
	c.RestoreExit(&balancer.Candidate{ExitID: exitID})
	return c, c.NewGate(c.ctx, func() {})
}
