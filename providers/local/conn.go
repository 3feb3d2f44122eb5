package local

import (
	"net"
	"net/netip"
)

// loopbackListener closes connections from non-loopback addresses without reading from them.
type loopbackListener struct {
	net.Listener
}

func (l loopbackListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if fromLoopback(c.RemoteAddr()) {
			return c, nil
		}
		_ = c.Close()
	}
}

func fromLoopback(a net.Addr) bool {
	addr, err := netip.ParseAddrPort(a.String())
	return err == nil && addr.Addr().IsLoopback()
}
