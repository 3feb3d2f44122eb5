package proxyfarm

import (
	"io"
	"net"
	"net/netip"
	"strings"
)

// Site is a target that instances accept tunnels to, without resolving or dialling it.
const Site = "site.test:443"

// WriteCertificate writes the target's certificate, for the SSL_CERT_FILE of a worker process.
func (f *Farm) WriteCertificate(path string) error { return f.echo.WriteCertificate(path) }

// OpenInstance serves a proxy at a loopback address, which is also its exit IP, for processes that
// cannot use DialInstance. It calls chosen for each tunnel to Site.
func (f *Farm) OpenInstance(address netip.AddrPort, chosen func()) error {
	l, err := new(net.ListenConfig).Listen(f.ctx, "tcp", address.String())
	if err != nil {
		return err
	}
	f.serve(l, func(conn net.Conn) {
		switch header, ok := readHeader(conn); {
		case strings.HasPrefix(header, "CONNECT "+Site):
			chosen()
			_, _ = io.WriteString(conn, established)
			hang(conn)
		case ok:
			f.relay(conn, &net.Dialer{LocalAddr: &net.TCPAddr{IP: address.Addr().AsSlice()}})
		}
	})
	return nil
}
