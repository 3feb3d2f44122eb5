package relay

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func segmentsReceived(t *testing.T, c net.Conn) uint32 {
	if w, ok := c.(wrapper); ok {
		c = w.NetConn()
	}
	var info *unix.TCPInfo
	var err error
	require.NoError(t, RawConn(c).Control(func(fd uintptr) {
		info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	}))
	require.NoError(t, err)
	if info.Segs_in == 0 {
		t.Skip("TCP_INFO reports no tcpi_segs_in on this kernel, so the segments cannot be counted")
	}
	return info.Segs_in
}

func TestCloser_SendsByteAndFINInOneSegment(t *testing.T) {
	for name, client := range map[string]leg{"TCP": tcpLeg, "TLS": tlsLeg} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := legs{client, tcpLeg}.prepare(t, Tunnel{})
			r.exchange(t, handshakeReplies+1, 100)
			transfer(t, r.client, r.server, 1)
			r.SetGoal(Goal{Soon: true})
			r.respond(t, 100)
			before := segmentsReceived(t, r.client)
			await(t, r.done)
			require.Equal(t, before+1, segmentsReceived(t, r.client))
			require.Equal(t, "!", rest(t, r.client))
		})
	}
}
