package gateway

import (
	"context"
	"io"
	"net"

	"github.com/egressfleet/egressfleet/internal/relay"
)

// relayTunnel tells the client that its tunnel is open, and relays it in the background. early is
// what the target sent with the upstream's response.
func (g *Gateway) relayTunnel(r *request, server net.Conn, early []byte, reply replyFunc) {
	c := r.client
	abort := func() {
		relay.Reset(c.Conn)
		_ = server.Close()
		r.aborted.Store(true)
	}
	// The context in which the tunnel was dialled would keep the HTTP server's state alive.
	ctx, cancel := context.WithCancel(context.Background())
	releaseDialContext := r.onCancel(func() {
		cancel()
		go abort() // closing TLS can block
	})
	releaseDialContext()
	// Either side may have sent data right behind its handshake.
	if reply(c, r.exit.Load(), nil) != nil || writeEarly(c, early) != nil || writeEarly(server, c.Pending) != nil {
		abort()
	}
	g.countBytes(r, int64(len(c.Pending)), int64(len(early)))
	tunnel := relay.Tunnel{
		IdleTimeout: g.opts.Limits.IdleTimeout, HalfCloseTimeout: g.opts.Limits.HalfCloseTimeout,
		Count: func(sent, received int64) { g.countBytes(r, sent, received) },
	}
	closer, start := tunnel.Prepare(c.Conn, server, len(c.Pending) > 0)
	c.Pending = nil
	gate := &tunnelGate{ctx: ctx, gateway: g, request: r}
	closer.SetGate(gate)
	untrack := g.closing.track(closer, gate)
	start(func() {
		r.onCancel(cancel) // nothing is left to abort
		untrack()
		g.finish(ctx, r)
		c.Forget()
	})
}

func writeEarly(w io.Writer, data []byte) (err error) {
	if len(data) > 0 {
		_, err = w.Write(data)
	}
	return err
}
