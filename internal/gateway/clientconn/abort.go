package clientconn

import (
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// NoteHTTP1InTLS records that c carries an intercepted tunnel whose client speaks HTTP/1 over TLS.
func (c *Conn) NoteHTTP1InTLS() { c.hasHTTP1InTLS.Store(true) }

// NoteRelayed records that c carries a tunnel which is relayed.
func (c *Conn) NoteRelayed(tunnel *relay.Closer) { c.relayed.Store(tunnel) }

// Abort closes c so that a response under way is an error in the client. It can block, as http1.BreakTLS does.
func (c *Conn) Abort() {
	switch tunnel := c.relayed.Load(); {
	case tunnel != nil:
		tunnel.Abort()
	case !c.IdleSince().IsZero(): // the end of a whole response may not have left yet
		_ = c.Conn.Close()
	case c.hasHTTP1InTLS.Load():
		http1.BreakTLS(c.Conn)
	default:
		http1.Abort(c.Conn)
	}
}

// abortAll returns within LingerTimeout, even if a client does not read.
func abortAll(conns []*Conn) {
	giveUp := time.AfterFunc(LingerTimeout, func() {
		for _, c := range conns {
			http1.Reset(c.Conn)
		}
	})
	defer giveUp.Stop()

	var aborting sync.WaitGroup
	for _, c := range conns {
		aborting.Go(c.Abort)
	}
	aborting.Wait()
}
