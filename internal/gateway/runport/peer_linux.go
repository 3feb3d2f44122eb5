package runport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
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

// The structures of sock_diag(7). Ports and addresses are in network order.
type (
	diagSocketID struct {
		SourcePort, DestinationPort [2]byte
		Source, Destination         [16]byte
		Interface                   uint32
		Cookie                      [2]uint32
	}
	diagRequest struct {
		Header           unix.NlMsghdr
		Family, Protocol uint8
		_                [2]byte
		States           uint32
		ID               diagSocketID
	}
	diagResponse struct {
		Header     unix.NlMsghdr
		_          [4]byte // family, state, timer and retransmissions
		ID         diagSocketID
		_          [3]uint32 // expiry and the lengths of the queues
		UID, Inode uint32
	}
)

// askSockDiag also finds the IPv6 socket of a client such as Java, which connects to an IPv4-mapped address.
func askSockDiag(client, server netip.AddrPort) (peerSocket, error) {
	const allStates, noCookie = ^uint32(0), ^uint32(0)
	id := diagSocketID{Cookie: [2]uint32{noCookie, noCookie}}
	binary.BigEndian.PutUint16(id.SourcePort[:], client.Port())
	binary.BigEndian.PutUint16(id.DestinationPort[:], server.Port())
	copy(id.Source[:], client.Addr().AsSlice())
	copy(id.Destination[:], server.Addr().AsSlice())
	request := diagRequest{Family: unix.AF_INET, Protocol: unix.IPPROTO_TCP, States: allStates, ID: id}
	request.Header = unix.NlMsghdr{
		Len:   uint32(binary.Size(request)), //nolint:gosec // it is 72
		Type:  unix.SOCK_DIAG_BY_FAMILY,
		Flags: unix.NLM_F_REQUEST,
	}
	response, err := exchangeDiag(request)
	if err != nil {
		return peerSocket{}, err
	}
	// If the connection is gone, the kernel answers with a socket that listens on the client's port, if there is one.
	if response.ID.DestinationPort != id.DestinationPort {
		return peerSocket{}, errHungUp
	}
	return peerSocket{uid: response.UID, inode: uint64(response.Inode)}, nil
}

func exchangeDiag(request diagRequest) (response diagResponse, _ error) {
	message, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return response, err
	}
	// The kernel has answered by the time that the write returns, so the socket need not block.
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return response, err
	}
	defer func() { _ = unix.Close(fd) }()
	if _, err := unix.Write(fd, message); err != nil {
		return response, err
	}
	answer := make([]byte, binary.Size(response)) // the attributes that follow are discarded
	n, err := unix.Read(fd, answer)
	if err != nil {
		return response, err
	}
	if _, err := binary.Decode(answer[:n], binary.NativeEndian, &response); err != nil {
		return response, err
	}
	if response.Header.Type != unix.SOCK_DIAG_BY_FAMILY { // ENOENT stands for a missing socket or a missing module
		return response, errors.New("sock_diag has found no socket")
	}
	return response, nil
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
