package gateway

import (
	"net/http"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/http1"
)

// getsConnectionError reports whether req ends without a response, in place of the error page for e.
//
// The command of a run was written for the site, and not for a proxy. Without the gateway it would get a connection
// error wherever the gateway has a 502 or 504, and it may save that page in place of the site's.
func (r *request) getsConnectionError(req *http.Request, e *proxyerr.Error) bool {
	hasNoResponse := e.Status == http.StatusBadGateway || e.Status == http.StatusGatewayTimeout
	// Many clients repeat a request whose connection has closed, which a signed one must not be; see signing.go.
	return r.client.Run != nil && hasNoResponse && !e.Signed && !isFromDownloader(req)
}

// isFromDownloader recognises wget, wget2 and aria2, for which a closed connection is worse than an error page. They
// save no such page, and they try a connection that closes again and again: wget 20 times, which takes 145 seconds for
// each dead link. Without the gateway, it gives up at once on a host that is unknown or refuses it.
//
// A mirror often has a User-Agent of its own, so this also looks for wget's other headers, as it spells them.
func isFromDownloader(req *http.Request) bool {
	product, _, _ := strings.Cut(req.UserAgent(), "/")
	if product == "Wget" || product == "aria2" || http1.IsFromWget2(req) {
		return true
	}
	h := req.Header
	return h.Get("Accept") == "*/*" && h.Get("Accept-Encoding") == "identity" && h.Get("Connection") == "Keep-Alive"
}
