package relay

import (
	"net"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// This file keeps a response that is cut off with its tunnel from looking whole; see Tunnel.ShowsCuts.
//
// Until a Goal's deadline, a close by the server is passed on as it is. It may be that of an exit that has been killed,
// but it is also how a site ends a response without a length.

// Abort ends the tunnel at once, with an error on both sides. It can block, as http1.BreakTLS does.
func (c *Closer) Abort() {
	c.pair.aborted.Store(true)
	c.pair.close()
}

// mayBeInResponse reports whether the site has begun a response, and may not have sent all of it. A tunnel cannot tell
// that from the silence after a whole response.
func (c *Closer) mayBeInResponse() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	hasEnded := c.siteEnded || c.outcome == Closed
	return !hasEnded && c.hasAnswer()
}

// hasAnswer reports whether the site has sent data since the latest request. The caller holds mu.
func (c *Closer) hasAnswer() bool { return c.requests.sawRequest && !c.history.requesting }

// needsBrokenTLS reports whether the client might take a reset for the end of a response. The caller holds mu.
//
// Otherwise a reset is better. A client repeats a request that has met one on a used connection, and does not after an
// error of TLS. Those that offer HTTP/2 check the length of a response.
func (c *Closer) needsBrokenTLS() bool {
	return c.pair.ShowsCuts && c.hasAnswer() && c.requests.tls && !c.requests.http2
}

// isCutAtDeadline reports whether the server's close is to be passed on as an error, because its exit was due to stop.
// That is only for TLS, which breaks behind all of its data. A reset could destroy a response that has ended just in
// time. The caller holds mu.
func (c *Closer) isCutAtDeadline() bool { return c.outcome == Cut && c.needsBrokenTLS() }

func (p *pair) abortClient() {
	p.closer.mu.Lock()
	needsBrokenTLS := p.closer.needsBrokenTLS()
	p.closer.mu.Unlock()

	client, isConn := p.up.src.(net.Conn)
	if isConn && needsBrokenTLS {
		http1.BreakTLS(client)
	} else {
		http1.Reset(p.up.src)
	}
}
