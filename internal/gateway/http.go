package gateway

import (
	"net/http"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
)

// serveHTTP dispatches a request by the form of its target (RFC 9112, section 3.2).
func (g *Gateway) serveHTTP(w http.ResponseWriter, req *http.Request) {
	switch {
	case req.Method == http.MethodConnect:
		g.tunnels.serveConnect(w, req)
	case !req.URL.IsAbs() && strings.HasPrefix(req.URL.Path, "/v1/") && g.routesFor(req) != nil:
		closeAfterResponse(w, g.settings.headerTimeout(clientconn.FromContext(req.Context())))
		g.routesFor(req).ServeHTTP(w, req)
	default:
		g.plain.serveProxyRequest(w, req)
	}
}

// routesFor returns the handler of the gateway's own paths on the port at which req has arrived, or nil.
func (g *Gateway) routesFor(req *http.Request) http.Handler {
	if run := clientconn.FromContext(req.Context()).Run; run != nil {
		return run.Reports
	}
	return g.routes
}

// closeAfterResponse keeps a client that has not been admitted from holding a connection, whether
// by keep-alive or by a slow request body.
func closeAfterResponse(w http.ResponseWriter, readTimeout time.Duration) {
	w.Header().Set("Connection", "close")
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(readTimeout))
}
