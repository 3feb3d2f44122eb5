package admission

import (
	"context"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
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

// AwaitExit is the first step of Next alone: it returns once the selection has an upstream, and takes no turn.
func (t *Ticket) AwaitExit(ctx context.Context, selection *balancer.Selection) error {
	return t.awaitExit(ctx, selection)
}
