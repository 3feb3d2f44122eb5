package sockets

import (
	"net"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func portAt(host string, number int) []Port {
	return []Port{{Listen: config.Listen{Host: host, Port: number}, Name: "the gateway", Setting: "gateway.port"}}
}

func TestOpen_ChangesTheHostOfAPortThatIsInUse(t *testing.T) {
	t.Parallel()
	port := fleettest.Port(t)
	old, err := Open(t.Context(), portAt("127.0.0.1", port), nil)
	require.NoError(t, err)
	next, err := Open(t.Context(), portAt("localhost", port), old)
	require.NoError(t, err)
	defer next.CloseExcept(nil)
	old.CloseExcept(next)
	require.True(t, fleettest.Listening(portAt("127.0.0.1", port)[0].Address()))

	_, err = Open(t.Context(), portAt("127.0.0.1", port), nil)
	require.ErrorContains(t, err, "for the gateway is in use on 127.0.0.1: free it, or set gateway.port")
}

func TestOpen_LeavesTheOldSocketsAfterAnError(t *testing.T) {
	t.Parallel()
	kept, added := portAt("127.0.0.1", fleettest.Port(t)), portAt("127.0.0.1", fleettest.Port(t))
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	old, err := Open(t.Context(), kept, nil)
	require.NoError(t, err)
	defer old.CloseExcept(nil)

	_, err = Open(t.Context(), []Port{kept[0], added[0], portAt("127.0.0.1", taken.Addr().(*net.TCPAddr).Port)[0]}, old)
	require.Error(t, err)
	require.True(t, fleettest.Listening(kept[0].Address()))
	fleettest.Eventually(t, func() bool { return !fleettest.Listening(added[0].Address()) })
}

func TestOpen_SocketStaysNonBlockingWhenAChildStarts(t *testing.T) {
	t.Parallel()
	ports := portAt("127.0.0.1", fleettest.Port(t))
	set, err := Open(t.Context(), ports, nil)
	require.NoError(t, err)
	defer set.CloseExcept(nil)
	socket := set[ports[0].Listen]
	child := exec.CommandContext(t.Context(), "true")
	child.ExtraFiles = []*os.File{socket}
	require.NoError(t, child.Run())
	flags, err := unix.FcntlInt(socket.Fd(), unix.F_GETFL, 0)
	require.NoError(t, err)
	require.NotZero(t, flags&unix.O_NONBLOCK)
}
