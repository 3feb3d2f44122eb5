package gateway

import (
	"context"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
)

// lastRequestWindow is how long a stopping gateway still reads requests from open connections.
const lastRequestWindow = time.Second

// maxHandOver is how long a replaced gateway waits for its clients before it stops in the usual way.
const maxHandOver = time.Hour

// HandOver makes Run close its listener, whose socket another process goes on serving. Call it at most once.
func (g *Gateway) HandOver() { close(g.replaced) }

func (g *Gateway) isReplaced() bool {
	select {
	case <-g.replaced:
		return true
	default:
		return false
	}
}

// outlastClients returns when every client has moved to the gateway's successor, or ctx is done.
//
// Nothing is in a hurry, so nothing is closed at a moment that could lose a request. An HTTP connection closes with its
// next response, or at its idle timeout. A tunnel closes behind a response, and a download may finish.
func (g *Gateway) outlastClients(ctx context.Context, clients *clientconn.Listener) {
	ctx, cancel := context.WithTimeout(ctx, maxHandOver)
	defer cancel()
	deadline, _ := ctx.Deadline()
	g.closing.HandOver(deadline)
	clients.Wait(ctx)
}

// windDown returns when no client is left, or after the grace period.
//
// Server.Shutdown closes a connection that is between two requests, and drops a request that it has
// just read, so a busy keep-alive client would lose one. Such a client first gets time to send one
// more request, whose response tells it to close the connection.
func (g *Gateway) windDown(ctx context.Context, clients *clientconn.Listener) {
	grace, cancelGrace := context.WithTimeout(ctx, g.settings.limits().ShutdownGrace)
	defer cancelGrace()
	deadline, _ := grace.Deadline()
	g.closing.ShutDown(deadline)
	window, cancel := context.WithTimeout(grace, lastRequestWindow)
	defer cancel()
	clients.Wait(window)
	var servers sync.WaitGroup
	servers.Go(func() { g.server.Shutdown(grace) }) // does not wait for relayed tunnels
	servers.Go(func() { g.interceptor.Shutdown(grace) })
	servers.Wait()
	clients.Wait(grace)
}
