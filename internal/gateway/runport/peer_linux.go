package runport

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/sockdiag"
)

// ChecksUser is true where the system tells who owns the other end of a TCP connection.
const ChecksUser = true

// peerSocket is the kernel's record of the client's end of a connection.
type peerSocket struct {
	uid uint32
	// inode is 0 once no process has the socket open. The kernel then reports the owner as root.
	inode uint64
}

// userOfPeer returns the owner of the other end of an IPv4 connection within this machine.
//
// SO_PEERCRED works only for Unix sockets, so this looks the client's socket up by its two addresses. sock_diag does
// that in microseconds. Kernels and sandboxes that lack it have /proc/net/tcp, which lists every socket and takes
// milliseconds.
func userOfPeer(conn net.Conn) (uid int, _ error) {
	client, err := ipv4Of(conn.RemoteAddr())
	if err != nil {
		return 0, err
	}
	server, err := ipv4Of(conn.LocalAddr())
	if err != nil {
		return 0, err
	}
	socket, err := askSockDiag(client, server)
	if err != nil {
		socket, err = searchProc(client, server)
	}
	if err != nil {
		return 0, err
	}
	if socket.inode == 0 {
		return 0, errHungUp
	}
	return int(socket.uid), nil
}

func ipv4Of(addr net.Addr) (netip.AddrPort, error) {
	tcp, _ := addr.(*net.TCPAddr)
	ip := tcp.AddrPort().Addr().Unmap()
	if !ip.Is4() {
		return netip.AddrPort{}, fmt.Errorf("%v is no IPv4 address", addr)
	}
	return netip.AddrPortFrom(ip, tcp.AddrPort().Port()), nil
}

func askSockDiag(client, server netip.AddrPort) (peerSocket, error) {
	socket, err := sockdiag.Find(client, server)
	if err != nil {
		return peerSocket{}, err
	}
	if socket.Remote.Port() != server.Port() { // it listens on the port that the client had
		return peerSocket{}, errHungUp
	}
	return peerSocket{uid: socket.UID, inode: socket.Inode}, nil
}

func searchProc(client, server netip.AddrPort) (peerSocket, error) {
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return peerSocket{}, err
	}
	if socket, found := findInTable(string(table), client, server); found {
		return socket, nil
	}
	table, _ = os.ReadFile("/proc/net/tcp6") // a kernel may have no IPv6
	mapped := func(a netip.AddrPort) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr().As16()), a.Port())
	}
	if socket, found := findInTable(string(table), mapped(client), mapped(server)); found {
		return socket, nil
	}
	return peerSocket{}, errHungUp
}

// findInTable reads the format of /proc/net/tcp; see proc_net(5).
func findInTable(table string, local, remote netip.AddrPort) (_ peerSocket, found bool) {
	const uidColumn, inodeColumn = 7, 9
	addresses := " " + procAddress(local) + " " + procAddress(remote) + " "
	for line := range strings.Lines(table) {
		if !strings.Contains(line, addresses) {
			continue
		}
		columns := strings.Fields(line)
		if len(columns) <= inodeColumn {
			continue
		}
		uid, uidErr := strconv.ParseUint(columns[uidColumn], 10, 32)
		inode, inodeErr := strconv.ParseUint(columns[inodeColumn], 10, 64)
		return peerSocket{uid: uint32(uid), inode: inode}, uidErr == nil && inodeErr == nil
	}
	return peerSocket{}, false
}

// procAddress prints an address as words of 32 bits in the machine's byte order.
func procAddress(a netip.AddrPort) string {
	var text strings.Builder
	for rest := a.Addr().AsSlice(); len(rest) > 0; rest = rest[4:] {
		fmt.Fprintf(&text, "%08X", binary.NativeEndian.Uint32(rest))
	}
	fmt.Fprintf(&text, ":%04X", a.Port())
	return text.String()
}
