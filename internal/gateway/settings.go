package gateway

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/robotsguard"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
	"github.com/egressfleet/egressfleet/internal/http1/h1server"
)

// liveSettings holds the Settings that are in force.
type liveSettings struct{ atomic.Pointer[Settings] }

func (s *liveSettings) limits() *Limits { return &s.Load().Limits }

// headerTimeout returns how long the gateway waits for a step of c's client, such as a handshake.
func (s *liveSettings) headerTimeout(c *clientconn.Conn) time.Duration {
	return s.limits().serverLimits().HeaderTimeoutFor(c.Run != nil)
}

// Reconfigure applies new settings without closing a connection. Pauses and learned rates carry over, and open
// tunnels follow the new rules. A timeout that has already started keeps its length. Calls must not overlap.
func (g *Gateway) Reconfigure(s Settings) {
	g.opts.Ledger.SetBudgets(s.Budgets)
	g.opts.Directory.Configure(s.Identity, s.SiteRoots)
	g.robots.Configure(s.robotsSettings())
	g.admission.Configure(s.admissionSettings())
	if old := g.settings.Load(); old != nil {
		// An exit may have forged a file that was fetched under insecure.
		g.robotsCache.ForgetAfterEdit(func(o robots.Origin) bool {
			return o.TLS && old.Sites.For(o.Host).IsInsecure() && !s.Sites.For(o.Host).IsInsecure()
		})
	}
	g.balancer.SetLimits(s.Limits.balancerLimits())
	g.stats.SetMaxSites(s.Limits.MaxSites)
	g.dialer.SetTimeout(s.Limits.AttemptTimeout)
	g.transport.Configure(upstream.TransportSettings{
		SiteRoots:      s.SiteRoots,
		MaxConnections: s.Limits.MaxConnections,
		AttemptTimeout: s.Limits.AttemptTimeout,
		MaxTunnelAge:   s.Limits.MaxTunnelAge,
		Spares:         s.SpareConnections,
		SparesAtList:   s.SparesAtList,
	})
	g.closing.SetMaxAge(s.Limits.MaxTunnelAge)
	g.server.SetLimits(s.Limits.serverLimits())
	g.interceptor.Configure(s.CA, s.Limits.serverLimits())
	g.settings.Store(&s)
}

func (s Settings) admissionSettings() admission.Settings {
	return admission.Settings{
		Limits:     s.Limits.Limits,
		Sites:      s.Sites,
		SharedRate: s.SharedRate,
		TunnelWait: s.Limits.IdleTimeout,
	}
}

func (s Settings) robotsSettings() robotsguard.Settings {
	inUse := false
	for _, rule := range s.Sites {
		inUse = inUse || rule.ObeysRobots
	}
	return robotsguard.Settings{
		InUse:     inUse,
		Agent:     s.Agent,
		UserAgent: s.ownUserAgent(""),
		MaxSites:  s.Limits.MaxSites,
		MaxWait:   s.Limits.SiteWait,
	}
}

// ownUserAgent returns the User-Agent for a request of the gateway itself. ofClient is that of the client's request
// which has caused it, if the gateway has seen one.
func (s Settings) ownUserAgent(ofClient string) string {
	byDefault := proxyerr.ProxyName
	if s.Agent != "" {
		byDefault = s.Agent + " (" + proxyerr.ProxyName + ")"
	}
	return cmp.Or(s.UserAgent, ofClient, byDefault)
}

func (l Limits) balancerLimits() balancer.Limits {
	return balancer.Limits{
		MaxStale: l.MaxStale, MaxSessions: l.MaxSessions, SessionTimeout: l.SessionTimeout, MaxSites: l.MaxSites,
	}
}

func (l Limits) serverLimits() h1server.Limits {
	return h1server.Limits{HeaderTimeout: l.HeaderTimeout, IdleTimeout: l.IdleTimeout, MaxHeaderBytes: l.MaxHeaderBytes}
}
