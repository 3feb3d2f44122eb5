package upstream

import (
	"context"
	"crypto/x509"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// sweepInterval is how soon idle connections follow an Allowance that has shrunk.
const sweepInterval = time.Second

// TransportSettings are what can change while a Transport runs.
type TransportSettings struct {
	SiteRoots *x509.CertPool // nil for the system's
	// MaxConnections is the gateway's limit, from which the Transport sizes its buffers and caches.
	MaxConnections int
	AttemptTimeout time.Duration
	// MaxTunnelAge is how long a connection through a list entry is used, if it is not 0. A vendor's rotating
	// endpoint changes its address only for a new connection.
	MaxTunnelAge time.Duration
	// Spares lets the Transport open connections to the fleet's proxies before they are needed, and SparesAtList to
	// list entries.
	Spares, SparesAtList bool
}

// Transport sends HTTP requests through upstreams. It is safe for concurrent use.
type Transport struct {
	dialer   *Dialer
	pool     *pool
	spares   *spares
	memory   *http2Memory
	demands  *demands
	settings atomic.Pointer[connectionSettings]
}

// connectionSettings is what new connections are made with.
type connectionSettings struct {
	TransportSettings
	tls        *siteTLS
	connectors map[http2Kind]*http2Connector
}

// NewTransport returns a Transport. Call Configure before the first request, and Run to close idle connections.
func NewTransport(d *Dialer, allowance func(token string) Allowance, metrics SpareMetrics) *Transport {
	memory := new(http2Memory)
	t := &Transport{
		dialer:  d,
		memory:  memory,
		demands: &demands{sites: lru.New[demandKey, demand](maxDemands)},
		pool: &pool{
			allowance: allowance,
			memory:    memory,
			shares:    map[shareKey]*share{},
			available: map[link][]*conn{},
		},
	}
	t.spares = &spares{
		allowance: allowance,
		pooled:    func() int { return int(t.pool.idle.Load()) },
		metrics:   metrics,
		shares:    map[shareKey][]*spare{},
		lastUse:   lru.New[spareKey, time.Time](maxRecentUses),
		crowdedAt: lru.New[string, time.Time](maxRecentUses),
	}
	d.onStall = t.spares.giveWay
	return t
}

// Configure applies to new connections. A change forgets the TLS sessions with sites, which other roots may
// have verified. Each call closes the spares, because the site of one may now be denied.
func (t *Transport) Configure(s TransportSettings) {
	t.spares.reset(spareScope{fleet: s.Spares, list: s.SparesAtList})
	if old := t.settings.Load(); old != nil && old.TransportSettings == s {
		return
	}
	t.memory.configure(s.MaxConnections, s.AttemptTimeout)
	t.settings.Store(&connectionSettings{
		TransportSettings: s,
		tls:               newSiteTLS(s.SiteRoots, s.AttemptTimeout, s.MaxConnections),
		connectors:        newHTTP2Connectors(s.AttemptTimeout),
	})
}

// Run closes idle connections as they fall due, and all of them when ctx is done.
func (t *Transport) Run(ctx context.Context, isInUse InUseFunc) {
	timing.Every(ctx, sweepInterval, func() {
		t.pool.sweep(isInUse)
		t.spares.sweep(isInUse)
	})
	t.spares.reset(spareScope{})
	t.pool.close()
}

// MakeRoom closes the idle connections that must give way to a token's new tunnel through u.
func (t *Transport) MakeRoom(token string, u *Proxy) { t.pool.trim(shareKey{token, u.Addr}) }

// ReserveBuffer returns how many bytes the caller may hold until ctx is done, which is 0 if none are free.
func (t *Transport) ReserveBuffer(ctx context.Context) int {
	if taken := t.memory.takeLargeWindow(); !taken {
		return 0
	}
	context.AfterFunc(ctx, t.memory.releaseLargeWindow)
	return largeWindow
}
