package upstream

import (
	"context"
	"crypto/x509"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// sweepInterval is how soon idle connections follow an Allowance that has shrunk.
const sweepInterval = time.Second

// TransportOptions configures a Transport.
type TransportOptions struct {
	SiteRoots *x509.CertPool // nil for the system's
	// MaxConnections is the gateway's limit, from which the Transport sizes its buffers and caches.
	MaxConnections int
	// MaxTunnelAge is how long a connection through a list entry is used, if it is not 0. A vendor's rotating
	// endpoint changes its address only for a new connection.
	MaxTunnelAge time.Duration
	Allowance    func(token string) Allowance
}

// Transport sends HTTP requests through upstreams. It is safe for concurrent use.
type Transport struct {
	dialer     *Dialer
	maxAge     time.Duration
	pool       *pool
	memory     *http2Memory
	tls        *siteTLS
	connectors map[http2Kind]*http2Connector
	demands    *demands
}

// NewTransport returns a Transport. Call Run to close its idle connections.
func NewTransport(d *Dialer, opts TransportOptions) *Transport {
	memory := newHTTP2Memory(opts.MaxConnections, d.timeout)
	return &Transport{
		dialer:     d,
		maxAge:     opts.MaxTunnelAge,
		memory:     memory,
		tls:        newSiteTLS(opts.SiteRoots, d.timeout, opts.MaxConnections),
		connectors: newHTTP2Connectors(d.timeout),
		demands:    &demands{sites: lru.New[demandKey, demand](maxDemands)},
		pool: &pool{
			allowance: opts.Allowance,
			memory:    memory,
			shares:    map[shareKey]*share{},
			available: map[link][]*conn{},
		},
	}
}

// Run closes idle connections as they fall due, and all of them when ctx is done.
func (t *Transport) Run(ctx context.Context) {
	timing.Every(ctx, sweepInterval, t.pool.sweep)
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
