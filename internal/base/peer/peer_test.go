package peer

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func dial(t *testing.T, l net.Listener) net.Conn {
	conn, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func accept(t *testing.T, l net.Listener) net.Conn {
	conn, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func TestUser_FindsThisUserOnlyWhileTheClientIsOpen(t *testing.T) {
	l := listen(t)
	client := dial(t, l)
	to, from := Ends(accept(t, l))
	uid, err := User(from, to)
	require.NoError(t, err)
	require.Equal(t, os.Geteuid(), uid)
	require.NoError(t, CheckOwner(from, to))

	require.NoError(t, client.Close())
	require.Error(t, CheckOwner(from, to), "the kernel calls a closed socket root's")
}

func TestUser_FindsAClientOverIPv6(t *testing.T) {
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("this system has no IPv6:", err)
	}
	defer l.Close()
	dial(t, l)
	to, from := Ends(accept(t, l))
	require.NoError(t, CheckOwner(from, to))
}

func TestUser_RefusesOtherSourceAddresses(t *testing.T) {
	server := netip.MustParseAddrPort("127.0.0.1:7233")
	for _, client := range []string{"127.9.9.9:50000", "192.0.2.1:50000", "[2001:db8::1]:50000", ""} {
		address, _ := netip.ParseAddrPort(client)
		require.ErrorIs(t, CheckOwner(address, server), ErrNotDirect, client)
	}
}

func TestCheckUser_AdmitsOnlyThisUserAndRoot(t *testing.T) {
	const stranger = 41002
	require.NoError(t, checkUser(os.Geteuid(), nil))
	require.NoError(t, checkUser(rootUID, nil))
	require.ErrorContains(t, checkUser(stranger, nil), "and not the user 41002")
	require.ErrorIs(t, checkUser(rootUID, ErrUnseen), ErrUnseen)
}

func TestCheckUser_AdmitsTheOwnerOfTheFolderThatRootRuns(t *testing.T) {
	const owner, stranger = 41001, 41002
	t.Chdir(t.TempDir())
	if err := os.Chown(".", owner, -1); err != nil {
		t.Skip("only root can give a directory away:", err)
	}
	require.NoError(t, checkUser(owner, nil))
	require.Error(t, checkUser(stranger, nil))
}

func TestRequestUser_LooksAConnectionUpOnce(t *testing.T) {
	l := listen(t)
	client := dial(t, l)
	conn := accept(t, l)
	plain := httptest.NewRequestWithContext(
		context.WithValue(t.Context(), http.LocalAddrContextKey, conn.LocalAddr()), http.MethodGet, "/", nil)
	plain.RemoteAddr = conn.RemoteAddr().String()
	remembering := plain.WithContext(Remember(plain.Context(), conn))
	require.NoError(t, CheckRequest(plain))
	require.NoError(t, CheckRequest(remembering))

	require.NoError(t, client.Close())
	require.Error(t, CheckRequest(plain))
	require.NoError(t, CheckRequest(remembering))
}

func TestOnlyOwner_HandsOverThePlainConnection(t *testing.T) {
	l := OnlyOwner(listen(t), func(_ net.Conn, reason error) { t.Error(reason) })
	dial(t, l)
	require.IsType(t, new(net.TCPConn), accept(t, l))
}

func refuseAll(net.Conn, int, error) error { return errors.New("go away") }

func TestOnly_TellsARefusedClientWhy(t *testing.T) {
	l := Only(listen(t), refuseAll, func(conn net.Conn, reason error) { RefuseHTTP(conn, reason.Error()) })
	go http.Serve(l, http.NotFoundHandler()) //nolint:errcheck // it ends with the listener

	for range maxRefusals + 1 {
		response, err := http.Post("http://"+l.Addr().String(), "text/plain", strings.NewReader("a body"))
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.Equal(t, http.StatusForbidden, response.StatusCode)
		require.Equal(t, "go away\n", string(body))
	}
}

func TestOnly_KeepsFewRefusedConnectionsOpen(t *testing.T) {
	begun := make(chan struct{}, maxRefusals+1)
	l := Only(listen(t), refuseAll, func(net.Conn, error) {
		begun <- struct{}{}
		<-t.Context().Done()
	})
	go l.Accept() //nolint:errcheck // it ends with the listener
	for range maxRefusals {
		dial(t, l)
		<-begun
	}

	_, err := dial(t, l).Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	require.Empty(t, begun)
}

func TestCheckAhead_ChecksConcurrentlyAndLosesNothingAtClose(t *testing.T) {
	const clients = 5
	begun := make(chan struct{})
	finish := make(chan struct{})
	l := checkAhead(listen(t), func(net.Conn) bool {
		begun <- struct{}{}
		<-finish
		return true
	})
	served := make(chan int)
	go func() {
		n := 0
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_ = conn.Close()
			n++
		}
		served <- n
	}()
	for range clients {
		dial(t, l)
		<-begun
	}

	require.NoError(t, l.Close())
	close(finish)
	require.Equal(t, clients, <-served)
}

func TestDialOwn_ConnectsToThisUsersServer(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	conn, err := DialOwn(t.Context(), server.Listener.Addr().String())
	require.NoError(t, err)
	require.NoError(t, conn.Close())
}

func TestCheckServer_DoesNotTrustAConnectionThatNobodyHasAccepted(t *testing.T) {
	conn := dial(t, listen(t))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorContains(t, checkServer(ctx, conn), "has not accepted the connection")
}

func TestCheckServer_StopsWaitingForAServerThatHasGone(t *testing.T) {
	l := listen(t)
	conn := dial(t, l)
	require.NoError(t, l.Close())
	err := checkServer(t.Context(), conn)
	require.Error(t, err)
	require.NotErrorIs(t, err, context.DeadlineExceeded)
}
