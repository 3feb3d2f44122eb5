package local

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// newDialer uses the instance's address as the source of connections to loopback targets. Other
// targets get the default source, because loopback addresses are not routable.
func newDialer(listenAddr net.Addr) *net.Dialer {
	var source [4]byte
	if tcp, ok := listenAddr.(*net.TCPAddr); ok {
		copy(source[:], tcp.IP.To4())
	}
	return &net.Dialer{
		Timeout: dialTimeout,
		// Control runs after name resolution, once per address tried.
		Control: func(network, address string, c syscall.RawConn) error {
			if network != "tcp4" || !isLoopbackTarget(address) {
				return nil
			}
			return bindTo(c, source)
		},
	}
}

func isLoopbackTarget(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return err == nil && ip != nil && ip.To4() != nil && ip.IsLoopback()
}

func bindTo(c syscall.RawConn, source [4]byte) error {
	var bindErr error
	err := c.Control(func(fd uintptr) {
		bindErr = os.NewSyscallError("bind", syscall.Bind(int(fd), &syscall.SockaddrInet4{Addr: source}))
	})
	return errors.Join(err, bindErr)
}
