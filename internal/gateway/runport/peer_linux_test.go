package runport

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// connect returns a socket of the given family that is connected to l, and the addresses of both ends.
func connect(t *testing.T, l net.Listener, family int) (fd int, client, server netip.AddrPort) {
	server = netip.MustParseAddrPort(l.Addr().String())
	var to unix.Sockaddr = &unix.SockaddrInet4{Addr: server.Addr().As4(), Port: int(server.Port())}
	if family == unix.AF_INET6 {
		to = &unix.SockaddrInet6{Addr: server.Addr().As16(), Port: int(server.Port())}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	require.NoError(t, unix.Connect(fd, to))
	conn, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return fd, netip.MustParseAddrPort(conn.RemoteAddr().String()), server
}

func TestPeerLookups_FindTheOwnerOnlyWhileTheSocketIsOpen(t *testing.T) {
	lookups := map[string]func(client, server netip.AddrPort) (peerSocket, error){
		"sock_diag": askSockDiag, "proc": searchProc,
	}
	for name, lookUp := range lookups {
		for _, family := range []int{unix.AF_INET, unix.AF_INET6} {
			t.Run(fmt.Sprint(name, " family ", family), func(t *testing.T) {
				fd, client, server := connect(t, listen(t), family)
				var stat unix.Stat_t
				require.NoError(t, unix.Fstat(fd, &stat))
				socket, err := lookUp(client, server)
				require.NoError(t, err)
				require.Equal(t, peerSocket{uid: uint32(os.Geteuid()), inode: stat.Ino}, socket)

				require.NoError(t, unix.Close(fd))
				socket, _ = lookUp(client, server)
				require.Zero(t, socket.inode)
			})
		}
	}
}

func TestSockDiag_DoesNotTakeAListenerForTheClient(t *testing.T) {
	onClientsPort := netip.MustParseAddrPort(listen(t).Addr().String())
	_, err := askSockDiag(onClientsPort, netip.MustParseAddrPort(listen(t).Addr().String()))
	require.ErrorIs(t, err, errHungUp)
}

func TestOnlyFor_SkipsAClientThatHasClosedItsSocket(t *testing.T) {
	port := new(Port)
	l := port.OnlyFor(os.Geteuid(), listen(t))
	gone, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	require.NoError(t, gone.Close())
	open, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer open.Close()

	conn, err := l.Accept()
	require.NoError(t, err)
	defer conn.Close()
	require.Equal(t, open.LocalAddr().String(), conn.RemoteAddr().String())
	require.Empty(t, port.Take().Rejections)
}

func TestOnlyFor_ResetsAnotherUser(t *testing.T) {
	port := new(Port)
	l := port.OnlyFor(os.Geteuid()+1, listen(t))
	conn, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	accepted := make(chan error, 1)
	go func() {
		_, err := l.Accept()
		accepted <- err
		_ = conn.Close()
	}()
	_, readErr := conn.Read(make([]byte, 1))
	require.NoError(t, l.Close())
	require.ErrorIs(t, readErr, unix.ECONNRESET)
	require.ErrorIs(t, <-accepted, net.ErrClosed)
	require.Contains(t, fmt.Sprint(port.Take().Rejections), fmt.Sprintf("user %d has connected", os.Geteuid()))
}
