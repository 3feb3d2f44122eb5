package gatewayrole

import (
	"cmp"
	"math"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway"
)

const (
	// Bytes of the heap limit per connection and per sticky id. Both are several times the size
	// of an idle one, because buffers, the view and the garbage collector need the rest.
	heapPerConnection = 64 << 10
	heapPerSession    = 4 << 10
	// heapPerSite gives the cache of robots.txt an eighth of the heap.
	heapPerSite = 12 << 10
	// A tunnel has a socket to its client and one to its exit.
	descriptorsPerConnection = 2
	// With a CA, any client may ask for tls-intercept. Its connection then has TLS and HTTP buffers
	// on both sides, and leaves idle connections to other exits behind.
	heapPerIntercepted        = 256 << 10
	descriptorsPerIntercepted = 3
	// reservedDescriptors are for files, listeners, Temporal, pipes and idle upstream connections.
	reservedDescriptors = 192
	// minGatewayLimit is the lower bound of a derived limit.
	minGatewayLimit = 16
)

// gatewayLimits returns the configured limits. The defaults make a full gateway refuse new
// clients, instead of running out of memory or descriptors and losing every tunnel. heap is in
// bytes; 0 means unlimited.
func gatewayLimits(cfg config.Config, hasInterceptingRun bool, heap int64, descriptors int) gateway.Limits {
	l, g := gateway.DefaultLimits(), cfg.Gateway
	heapEach, descriptorsEach := int64(heapPerConnection), descriptorsPerConnection
	if g.Intercept.Enabled() || hasInterceptingRun {
		heapEach, descriptorsEach = heapPerIntercepted, descriptorsPerIntercepted
	}
	connections, sessions := min(l.MaxConnections, (descriptors-reservedDescriptors)/descriptorsEach), l.MaxSessions
	if cfg.HasRole(config.RoleWorker) {
		heap /= 2 // leave half for the worker role
	}
	if heap > 0 {
		connections, sessions = min(connections, int(heap/heapEach)), min(sessions, int(heap/heapPerSession))
		l.MaxSites = min(l.MaxSites, int(heap/heapPerSite))
	}

	l.MaxSites = cmp.Or(g.MaxSites, l.MaxSites)
	l.MaxConnections = cmp.Or(g.MaxConnections, max(minGatewayLimit, connections))
	l.MaxSessions = cmp.Or(g.MaxSessions, max(minGatewayLimit, sessions))

	l.MaxConnectionsPerToken = g.MaxConnectionsPerToken
	l.MaxHeaderBytes = g.MaxHeaderBytes
	l.SiteRate = g.SiteRate
	l.HeaderTimeout = g.HeaderTimeout
	l.IdleTimeout = g.IdleTimeout
	l.SessionTimeout = g.SessionTimeout
	l.WakeTimeout = g.WakeTimeout
	l.MaxStale = g.MaxStale
	l.ShutdownGrace = g.ShutdownGrace
	l.AttemptTimeout = g.AttemptTimeout
	l.MaxTunnelAge = g.MaxTunnelAge
	l.SiteWait = g.SiteWait
	return l
}

// descriptorLimit returns RLIMIT_NOFILE, which the Go runtime has already raised to the hard limit.
func descriptorLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}
