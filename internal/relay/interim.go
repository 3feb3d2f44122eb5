package relay

import (
	"maps"
	"net/http"
	"net/textproto"
	"sync"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// interim passes on 1xx responses. They come from the goroutines of the transport, which can outlive the handler.
type interim struct {
	exchange *exchange

	mu      sync.Mutex
	stopped bool
}

// forward passes on a site's interim response.
//
// Many HTTP/1 clients take a 103 for the final response, and the real one for the answer to their next request.
// Sites therefore send 103 only in HTTP/2 (RFC 8297, section 3). From such a site, an HTTP/1 client gets only 100.
func (i *interim) forward(code int, header textproto.MIMEHeader) error {
	x := i.exchange
	x.idle.touch()
	_, fromHTTP1 := header[http1.LayoutKey]
	if fromHTTP1 || x.isHTTP2() || code == http.StatusContinue {
		adaptResponseHeader(http.Header(header), x.r)
		i.send(code, http.Header(header))
	}
	return nil
}

func (i *interim) send(code int, header http.Header) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.stopped {
		return
	}
	w := i.exchange.w
	h := w.Header()
	final := maps.Clone(h) // set by the Forwarder's caller
	clear(h)
	maps.Copy(h, header)
	w.WriteHeader(code)
	clear(h)
	maps.Copy(h, final)
}

// stop returns once no interim response can be written any more.
func (i *interim) stop() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.stopped = true
}
