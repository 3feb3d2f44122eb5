package local

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

var errPrivateAddress = errors.New("the address is private")

// newDialer uses the instance's address as the source of connections to loopback targets. Other
// targets get the default source, because loopback addresses are not routable.
//
// The filter applies to the very address that is about to be dialled, so a name cannot pass it with one answer from
// DNS and be reached with another.
func newDialer(listenAddr net.Addr, filter target.Filter) *net.Dialer {
	var source [4]byte
	if tcp, ok := listenAddr.(*net.TCPAddr); ok {
		copy(source[:], tcp.IP.To4())
	}
	return &net.Dialer{
		Timeout: dialTimeout,
		// Control runs after name resolution, once per address tried.
		Control: func(network, address string, c syscall.RawConn) error {
			to, err := netip.ParseAddrPort(address)
			if err != nil {
				return err
			}
			if !filter.AllowsAddress(to.Addr()) {
				return errPrivateAddress
			}
			if network != "tcp4" || !to.Addr().IsLoopback() {
				return nil
			}
			return bindTo(c, source)
		},
	}
}

func bindTo(c syscall.RawConn, source [4]byte) error {
	var bindErr error
	err := c.Control(func(fd uintptr) {
		bindErr = os.NewSyscallError("bind", syscall.Bind(int(fd), &syscall.SockaddrInet4{Addr: source}))
	})
	return errors.Join(err, bindErr)
}
