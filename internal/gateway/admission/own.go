package admission

import (
	"context"

	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
)

// NewOwnTicket returns a ticket for a request that the gateway makes on behalf of an admitted client. It needs no
// Admit, and takes its turns as that client. Others may be waiting for the result, so it goes on if the client leaves.
func (c *Controller) NewOwnTicket(ctx context.Context, conn *clientconn.Conn, r Request) (context.Context, *Ticket) {
	ctx, t := c.NewTicket(ctx, conn)
	t.request = r
	t.failOnPause = r.FailOnPause
	t.outlivesClient = true
	return ctx, t
}
