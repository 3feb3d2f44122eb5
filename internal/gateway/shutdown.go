package gateway

import (
	"context"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/http1/h1server"
)

// lastRequestWindow is how long a stopping gateway still reads requests from open connections.
const lastRequestWindow = time.Second

// windDown stops accepting clients, and returns when none is left or grace is done.
//
// Server.Shutdown closes a connection that is between two requests, and drops a request that it has
// just read, so a busy keep-alive client would lose one. Such a client first gets time to send one
// more request, whose response tells it to close the connection.
func (g *Gateway) windDown(grace context.Context, server *h1server.Server, clients *clientconn.Listener) {
	deadline, _ := grace.Deadline()
	_ = clients.Close()
	g.closing.ShutDown(deadline)
	window, cancel := context.WithTimeout(grace, lastRequestWindow)
	defer cancel()
	clients.Wait(window)
	var servers sync.WaitGroup
	servers.Go(func() { server.Shutdown(grace) }) // does not wait for relayed tunnels
	servers.Go(func() { g.interceptor.Shutdown(grace) })
	servers.Wait()
	clients.Wait(grace)
}
