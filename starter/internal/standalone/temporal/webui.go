package temporal

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/localhost"
)

// This file serves Temporal's Web UI to this machine's user, but not to the web pages that they visit.
//
// The UI has no login and accepts any Host header, so a page could use it through DNS rebinding. Temporal has no
// setting against that, and always opens a port for the UI. So that port is one to which browsers do not connect, and
// the user's port has a reverse proxy that checks the Host.

const readHeaderTimeout = 10 * time.Second

// blockedPorts are the unprivileged ones among the "bad ports" of the Fetch standard, section 2.9, that browsers have
// refused for longest.
var blockedPorts = []uint16{6665, 6666, 6667, 6668, 6669, 6697, 4045, 3659, 6000, 2049}

// WebUI is the address on which Temporal serves the UI. It is safe for concurrent use.
type WebUI struct {
	address atomic.Pointer[netip.AddrPort]
}

// Choose picks a free address for a Temporal that is about to start.
//
// Where all of 127.0.0.0/8 is local, as on Linux, the address is random. Any number of fleets then fit, and a page
// would have to guess it too.
func (b *WebUI) Choose(ctx context.Context) (netip.AddrPort, error) {
	random := [4]byte{127}
	_, _ = rand.Read(random[1:])
	random[1] = 128 + random[1]%127 // apart from the addresses of local proxies, and from the broadcast address
	for _, ip := range []netip.Addr{netip.AddrFrom4(random), netip.AddrFrom4([4]byte{127, 0, 0, 1})} {
		for _, port := range blockedPorts {
			address := netip.AddrPortFrom(ip, port)
			l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address.String())
			if err == nil {
				b.address.Store(&address)
				return address, l.Close()
			}
		}
	}
	return netip.AddrPort{}, fmt.Errorf("the Web UI needs one of the loopback ports %v; free one", blockedPorts)
}

// Serve forwards the connections of l to b, until stop is called.
func (b *WebUI) Serve(l net.Listener) (stop func()) {
	transport := &http.Transport{DisableCompression: true, IdleConnTimeout: time.Minute}
	discard := log.New(io.Discard, "", 0)
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			if address := b.address.Load(); address != nil {
				r.SetURL(&url.URL{Scheme: "http", Host: address.String()})
			}
			r.Out.Host = r.In.Host
		},
		Transport: transport,
		ErrorLog:  discard,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) {
			http.Error(w, "Temporal is not running yet; try again in a moment", http.StatusServiceUnavailable)
		},
	}
	server := &http.Server{Handler: localhost.Guard(proxy), ReadHeaderTimeout: readHeaderTimeout, ErrorLog: discard}
	go server.Serve(l) //nolint:errcheck // it ends with Close
	return func() {
		_ = server.Close()
		_ = l.Close() // Serve may not have started yet
		transport.CloseIdleConnections()
	}
}
