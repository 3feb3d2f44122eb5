package gateway

import (
	"net/http"
	"strings"
	"time"
)

// serveHTTP dispatches a request by the form of its target (RFC 9112, section 3.2).
func (g *Gateway) serveHTTP(w http.ResponseWriter, req *http.Request) {
	switch {
	case req.Method == http.MethodConnect:
		g.tunnels.serveConnect(w, req)
	case !req.URL.IsAbs() && g.routes != nil && strings.HasPrefix(req.URL.Path, "/v1/"):
		closeAfterResponse(w, g.settings.limits().HeaderTimeout)
		g.routes.ServeHTTP(w, req)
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
