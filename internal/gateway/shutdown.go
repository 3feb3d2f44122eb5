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
	_ = server.Shutdown(grace) // does not wait for tunnels
	clients.wait(grace)
}

// serveUntilStopping is serveHTTP, without keep-alive once the gateway is stopping.
func (g *Gateway) serveUntilStopping(w http.ResponseWriter, req *http.Request) {
	if g.stopping.Load() && req.Header.Get("Upgrade") == "" { // an upgrade has its own Connection header
		w.Header().Set("Connection", "close")
	}
	g.serveHTTP(w, req)
}

// closeOnce returns a listener that both windDown and the HTTP server may close.
func closeOnce(l net.Listener) net.Listener { return onceListener{l, sync.OnceValue(l.Close)} }

type onceListener struct {
	net.Listener
	close func() error
}

func (l onceListener) Close() error { return l.close() }
