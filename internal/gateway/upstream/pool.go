package upstream

import (
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// idleTimeout is how long an unused connection is kept.
const idleTimeout = 30 * time.Second

// maxIdle bounds the memory of a broad crawl, which leaves an idle connection behind at each host.
const maxIdle = 2048

// Allowance is how many connections may stay open. Only idle ones are closed to meet it.
type Allowance struct {
	PerProxy int // of one token through one proxy, in use or idle
	Spares   int // of one token at one proxy, in addition to PerProxy
	Idle     int // of all tokens through all proxies, including spares
}

// Client is the connection on which a request has arrived.
type Client interface {
	// Retire closes it if it has been idle for some time. It must not block.
	Retire(idleFor time.Duration) bool
}

// maxClients bounds the Clients that a connection remembers.
const maxClients = 8

// link is what two requests must have in common to share a connection or a TLS session. Either would show
// the site that they come from one client, whatever their addresses and tokens.
type link struct {
	token   string
	proxy   *Proxy
	login   basicauth.Login
	target  target.Target // of the tunnel; zero for a connection that ends at the proxy
	tlsName string        // in the site's certificate
	offered Version
	// insecure is set if the site's certificate is not verified. Once an edit has removed that rule, requests have
	// another link, and so reuse no such connection or session.
	insecure bool
}

// shareKey names a proxy by its address, because a vendor limits all logins of an endpoint together.
type shareKey struct{ token, addr string }

// share is what one token has open through one proxy.
type share struct {
	key  shareKey
	open int     // including connections that are being dialled
	idle []*conn // longest idle first
}

// conn is a connection of the pool, whose lock guards the fields that change.
type conn struct {
	serverConn
	socket      net.Conn // which serverConn owns
	link        link
	share       *share
	largeWindow bool         // HTTP/2 with largeWindow for each response
	expires     time.Time    // when it takes no more requests; zero for never
	requests    atomic.Int64 // that it has been given

	reusable  bool
	users     int
	idleSince time.Time
	clients   []Client // the latest that have used it
}

func (c *conn) isHTTP2() bool { return c.version() == HTTP2 }
func (c *conn) expired() bool { return !c.expires.IsZero() && !time.Now().Before(c.expires) }

// pool counts every connection of a Transport from before its dial until its close, and keeps the idle ones.
//
// The pool of net/http cannot do this job. It limits idle connections by site, so a crawl of many sites fills
// an exit with them, and it goes on dialling after a request has been cancelled.
type pool struct {
	allowance func(token string) Allowance
	memory    *http2Memory
	idle      atomic.Int64 // written under mu

	mu        sync.Mutex
	shares    map[shareKey]*share
	available map[link][]*conn // the idle connections, and those with HTTP/2 that are in use
	closed    bool
}

// take returns an open connection with room for a request, or nil. The caller must release it.
func (p *pool) take(l link, hasLargeWindow bool) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range slices.Backward(p.available[l]) {
		otherWindow := c.isHTTP2() && c.largeWindow != hasLargeWindow
		if otherWindow || c.expired() {
			continue
		}
		if err := c.Reserve(); err != nil {
			continue
		}
		if c.users == 0 {
			p.endIdle(c)
		}
		c.users++
		if !c.isHTTP2() {
			p.withdraw(c)
		}
		return c
	}
	return nil
}

// open returns a new connection from dial, for which it first makes room. The caller must release it.
func (p *pool) open(l link, dial func() (*conn, error)) (*conn, error) {
	key := shareKey{l.token, l.proxy.Addr}
	p.mu.Lock()
	s := p.shares[key]
	if s == nil {
		s = &share{key: key}
		p.shares[key] = s
	}
	s.open++
	p.mu.Unlock()

	p.trim(key)
	c, err := dial()

	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.uncount(s)
		return nil, err
	}
	c.link = l
	c.share = s
	c.users = 1
	if c.reusable && c.isHTTP2() {
		// Requests that arrive together each dial, because the site might speak HTTP/1.1. One connection is enough.
		c.reusable = !slices.ContainsFunc(p.available[l], func(other *conn) bool {
			return other.isHTTP2() && other.largeWindow == c.largeWindow && !other.expired() && other.Available() > 0
		})
		if c.reusable {
			p.available[l] = append(p.available[l], c)
		}
	}
	return c, nil
}

// addClient notes that a client's connection stands in for c, and is to end with it.
func (p *pool) addClient(c *conn, client Client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Contains(c.clients, client) {
		return
	}
	if len(c.clients) == maxClients {
		c.clients = slices.Delete(c.clients, 0, 1)
	}
	c.clients = append(c.clients, client)
}

// retireClients closes the clients of an idle connection that has ended, unless they have gone on without it. A
// client's idle time begins a little later than c's.
func (c *conn) retireClients() {
	for _, client := range c.clients {
		client.Retire(time.Since(c.idleSince) / 2)
	}
}

// release ends one request's use of c.
func (p *pool) release(c *conn) {
	works := c.Err() == nil
	p.mu.Lock()
	c.users--
	if c.users > 0 {
		p.mu.Unlock()
		return
	}
	if !works || !c.reusable || c.expired() || p.closed {
		p.withdraw(c)
		p.uncount(c.share)
		p.mu.Unlock()
		p.closeAll(c)
		return
	}
	c.idleSince = time.Now()
	c.share.idle = append(c.share.idle, c)
	p.idle.Add(1)
	if !c.isHTTP2() {
		p.available[c.link] = append(p.available[c.link], c)
	}
	p.mu.Unlock()
}

// retire keeps new requests from using c, which closes when its current ones have ended.
func (p *pool) retire(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.reusable = false
	p.withdraw(c)
}

// trim closes idle connections until a share, and the pool as a whole, are within their allowance.
func (p *pool) trim(key shareKey) {
	if p.idle.Load() == 0 {
		return
	}
	allowed := p.allowance(key.token)
	var surplus []*conn
	p.mu.Lock()
	if s := p.shares[key]; s != nil {
		for len(s.idle) > 0 && s.open > allowed.PerProxy {
			surplus = append(surplus, p.evict(s.idle[0]))
		}
	}
	limit := max(min(allowed.Idle, maxIdle), 0)
	for p.idle.Load() > int64(limit) {
		oldest := p.evict(p.longestIdle())
		oldest.retireClients()
		surplus = append(surplus, oldest)
	}
	p.mu.Unlock()
	p.closeAll(surplus...)
}

// sweep closes the idle connections that are dead, old or beyond an allowance that has shrunk.
func (p *pool) sweep(isInUse InUseFunc) {
	var stale []*conn
	p.mu.Lock()
	for _, s := range p.shares {
		for _, c := range s.idle {
			if p.closed || c.expired() || time.Since(c.idleSince) >= idleTimeout || c.Err() != nil {
				stale = append(stale, c)
			}
		}
	}
	for _, c := range stale {
		p.evict(c)
	}
	keys := slices.Collect(maps.Keys(p.shares))
	p.mu.Unlock()

	for _, c := range stale {
		// A connection also ends when its proxy is deleted or cut off, which the clients should not notice.
		siteHasClosed := c.Err() != nil && !relay.IsLost(c.socket) && isInUse(c.link.token, c.link.proxy)
		if siteHasClosed {
			c.retireClients()
		}
	}
	p.closeAll(stale...)
	for _, key := range keys {
		p.trim(key)
	}
}

// close closes the idle connections now, and the others when they are released.
func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.sweep(func(string, *Proxy) bool { return false })
}

// closeAll is called without the lock, because closing TLS writes to the connection.
func (p *pool) closeAll(conns ...*conn) {
	for _, c := range conns {
		_ = c.Close()
		if c.isHTTP2() {
			p.memory.addClosed()
		}
	}
}

// evict removes an idle connection, and returns it to be closed. Like the methods below, it needs the lock.
func (p *pool) evict(c *conn) *conn {
	p.endIdle(c)
	p.withdraw(c)
	p.uncount(c.share)
	return c
}

// longestIdle returns the connection that has been idle for longest in one of a few shares. A list can have 100,000.
func (p *pool) longestIdle() (oldest *conn) {
	const maxCompared = 8
	compared := 0
	for _, s := range p.shares {
		if len(s.idle) == 0 {
			continue
		}
		if oldest == nil || s.idle[0].idleSince.Before(oldest.idleSince) {
			oldest = s.idle[0]
		}
		compared++
		if compared == maxCompared {
			break
		}
	}
	return oldest
}

func (p *pool) endIdle(c *conn) {
	c.share.idle = without(c.share.idle, c)
	p.idle.Add(-1)
}

func (p *pool) withdraw(c *conn) {
	if others := without(p.available[c.link], c); len(others) > 0 {
		p.available[c.link] = others
	} else {
		delete(p.available, c.link)
	}
}

func (p *pool) uncount(s *share) {
	s.open--
	if s.open == 0 {
		delete(p.shares, s.key)
	}
}

func without(conns []*conn, c *conn) []*conn {
	if i := slices.Index(conns, c); i >= 0 {
		return slices.Delete(conns, i, i+1)
	}
	return conns
}
