package runport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/peer"
)

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func TestOnlyFor_SkipsAClientThatHasClosedItsSocket(t *testing.T) {
	port := new(Port)
	l := port.OnlyFor(os.Geteuid(), listen(t))
	for _, sent := range []string{"", "CONNECT shop.example:443 HTTP/1.1\r\n\r\n"} {
		gone, err := net.Dial("tcp", l.Addr().String())
		require.NoError(t, err)
		_, err = io.WriteString(gone, sent)
		require.NoError(t, errors.Join(err, gone.Close()))
	}
	open, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer open.Close()

	conn, err := l.Accept()
	require.NoError(t, err)
	defer conn.Close()
	require.Equal(t, open.LocalAddr().String(), conn.RemoteAddr().String())
	if runtime.GOOS == "linux" { // macOS cannot tell such a client from another user's
		traffic := port.Take()
		require.Empty(t, traffic.Rejections)
		require.Len(t, traffic.Requests, 1, "only a client that has sent something has lost a page")
	}
}

func TestOnlyFor_TellsAnotherUserWhy(t *testing.T) {
	port := new(Port)
	l := port.OnlyFor(os.Geteuid()+1, listen(t))
	go http.Serve(l, http.NotFoundHandler()) //nolint:errcheck // it ends with the listener

	response, err := http.Get("http://" + l.Addr().String())
	require.NoError(t, err)
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	reason := fmt.Sprintf("user %d has connected", os.Geteuid())
	require.Equal(t, http.StatusForbidden, response.StatusCode)
	require.Contains(t, string(body), reason)
	require.Contains(t, fmt.Sprint(port.Take().Rejections), reason)
}

func TestRefusal_RefusesAClientWhoseUserIsUnknown(t *testing.T) {
	for _, err := range []error{peer.ErrNotDirect, peer.ErrUnseen, peer.ErrHungUp, os.ErrPermission} {
		require.Error(t, refusal(0, 0, err), "after %v", err)
	}
}
