package gateway

import (
	"net/http"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
)

// serveHTTP dispatches a request by the form of its target (RFC 9112, section 3.2).
func (g *Gateway) serveHTTP(w http.ResponseWriter, req *http.Request) {
	clientconn.FromContext(req.Context()).SetIdle(false) // a pipelined request arrives without a read
	switch {
	case req.Method == http.MethodConnect:
		g.serveConnect(w, req)
	case !req.URL.IsAbs() && g.opts.Handler != nil && strings.HasPrefix(req.URL.Path, "/v1/"):
		closeAfterResponse(w, g.opts.Limits.HeaderTimeout)
		g.opts.Handler.ServeHTTP(w, req)
	default:
		g.plain.serve(w, req, protocolHTTP, clientconn.FromContext(req.Context()), g.admitProxyRequest)
	}
}

// closeAfterResponse keeps a client that has not been admitted from holding a connection, whether
// by keep-alive or by a slow request body.
func closeAfterResponse(w http.ResponseWriter, readTimeout time.Duration) {
	w.Header().Set("Connection", "close")
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(readTimeout))
}
