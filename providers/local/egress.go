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

// newDialer returns a dialer for one target. It uses the instance's address as the source of connections to loopback
// targets. Other targets get the default source, because loopback addresses are not routable.
//
// The filter applies to the very address that is about to be dialled, so a name cannot pass it with one answer from
// DNS and be reached with another. If the filter refuses one address of a name, the dialer tries the others.
func newDialer(listenAddr net.Addr, filter target.Filter, hostport string) *net.Dialer {
	allows := filter.AllowsAddress
	if hasName(hostport) {
		allows = filter.AllowsAddressOfName
	}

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
			if !allows(to.Addr()) {
				return errPrivateAddress
			}
			if network != "tcp4" || !to.Addr().IsLoopback() {
				return nil
			}
			return bindTo(c, source)
		},
	}
}

// hasName reports whether the host is a valid name. A number such as 0xc6120007 is none, although the system's resolver
// may accept it.
func hasName(hostport string) bool {
	to, err := target.Parse(hostport, 0)
	return err == nil && !to.IsAddress()
}

func bindTo(c syscall.RawConn, source [4]byte) error {
	var bindErr error
	err := c.Control(func(fd uintptr) {
		bindErr = os.NewSyscallError("bind", syscall.Bind(int(fd), &syscall.SockaddrInet4{Addr: source}))
	})
	return errors.Join(err, bindErr)
}
