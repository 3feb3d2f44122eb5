package gateway

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

// lastRequestWindow is how long a stopping gateway still reads requests from open connections.
const lastRequestWindow = time.Second

// windDown stops accepting clients, and returns when none is left or grace is done.
//
// Server.Shutdown closes a connection that is between two requests, and drops a request that it has
// just read, so a busy keep-alive client would lose one. Such a client first gets time to send one
// more request, whose response tells it to close the connection.
func (g *Gateway) windDown(grace context.Context, server *http.Server, clients *listener) {
	deadline, _ := grace.Deadline()
	_ = clients.Close()
	g.closing.shutDown(deadline)
	window, cancel := context.WithTimeout(grace, lastRequestWindow)
	defer cancel()
	clients.wait(window)
	var servers sync.WaitGroup
	for _, s := range []*http.Server{server, g.interceptor.server} {
		servers.Go(func() { _ = s.Shutdown(grace) }) // does not wait for relayed tunnels
	}
	servers.Wait()
	clients.wait(grace)
}

// closeOnce returns a listener that both windDown and the HTTP server may close.
func closeOnce(l net.Listener) net.Listener { return onceListener{l, sync.OnceValue(l.Close)} }

type onceListener struct {
	net.Listener
	close func() error
}

func (l onceListener) Close() error { return l.close() }
