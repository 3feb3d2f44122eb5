package upstream

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// With the default attemptTimeout, a frozen proxy is noticed within 26 seconds. If it freezes less than
// recentResponse before the check, the check may pass, and the ping to the site then finds it.
const (
	// exitCheckSilence is how long a connection is silent before its proxy is pinged.
	exitCheckSilence = 20 * time.Second
	// recentResponse is the age up to which a proxy's response to anything else replaces that ping.
	recentResponse = 10 * time.Second
)

// exitWatch is a shared HTTP/2 connection that closes if its proxy freezes.
//
// Nothing else would notice that within half a minute. The proxy's kernel still acknowledges, which satisfies
// relay.Liveness. The watchdog ends with the head of a response, and the site must not be pinged any sooner than
// sitePingSilence. So this pings the proxy, which the site does not see.
type exitWatch struct {
	net.Conn
	dialer *Dialer
	proxy  *Proxy

	timer    *time.Timer
	lastRead timing.Stamp
	client   atomic.Pointer[http2Conn] // nil until HTTP/2 has started
	isFrozen atomic.Bool
}

func (d *Dialer) watchExit(socket net.Conn, u *Proxy) *exitWatch {
	w := &exitWatch{Conn: socket, dialer: d, proxy: u}
	w.timer = time.AfterFunc(exitCheckSilence, w.check)
	return w
}

func (w *exitWatch) Read(p []byte) (int, error) {
	n, err := w.Conn.Read(p)
	if err != nil {
		w.timer.Stop()
		return n, err
	}
	w.lastRead.Touch()
	w.timer.Reset(exitCheckSilence)
	return n, nil
}

func (w *exitWatch) check() {
	client := w.client.Load()
	isIdle := client == nil || client.InFlight() == 0 // the next request brings its watchdog
	if isIdle || w.proxy.RespondedWithin(recentResponse) {
		return
	}
	isSilent := w.dialer.IsSilent(context.Background(), w.proxy)
	if !isSilent || w.lastRead.Within(exitCheckSilence) {
		return
	}
	w.isFrozen.Store(true)
	http1.Reset(w.Conn)
}

func (w *exitWatch) Close() error {
	w.timer.Stop()
	return w.Conn.Close()
}

// IsLost serves relay.IsLost.
func (w *exitWatch) IsLost() bool { return w.isFrozen.Load() || relay.IsLost(w.Conn) }
