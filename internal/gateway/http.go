package gateway

import (
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
)

// newServer returns an HTTP server with the gateway's limits.
func (g *Gateway) newServer(handler http.HandlerFunc) *http.Server {
	return &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: g.opts.Limits.HeaderTimeout,
		IdleTimeout:       g.opts.Limits.IdleTimeout,
		MaxHeaderBytes:    g.opts.Limits.MaxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(g.opts.Logger.Handler(), slog.LevelWarn),

		DisableGeneralOptionsHandler: true,
	}
}

// serveHTTP dispatches a request by the form of its target (RFC 9112, section 3.2).
func (g *Gateway) serveHTTP(w http.ResponseWriter, req *http.Request) {
	clientconn.FromContext(req.Context()).SetIdle(false) // a pipelined request arrives without a read
	switch {
	case req.Method == http.MethodConnect:
		g.tunnels.serveConnect(w, req)
	case !req.URL.IsAbs() && g.opts.Handler != nil && strings.HasPrefix(req.URL.Path, "/v1/"):
		closeAfterResponse(w, g.opts.Limits.HeaderTimeout)
		g.opts.Handler.ServeHTTP(w, req)
	default:
		g.plain.serveProxyRequest(w, req)
	}
}

// closeAfterResponse keeps a client that has not been admitted from holding a connection, whether
// by keep-alive or by a slow request body.
func closeAfterResponse(w http.ResponseWriter, readTimeout time.Duration) {
	w.Header().Set("Connection", "close")
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(readTimeout))
}
