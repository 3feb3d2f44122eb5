package relay

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type meteredConn struct {
	net.Conn
	written, direct atomic.Int64
}

func (c *meteredConn) Socket() net.Conn { return c.Conn }
func (c *meteredConn) Count(bytes int)  { c.direct.Add(int64(bytes)) }

func (c *meteredConn) Write(p []byte) (int, error) {
	c.written.Add(int64(len(p)))
	return c.Conn.Write(p)
}

func TestTunnel_SplicesAndCountsAMeteredConnectionWhileItIsOpen(t *testing.T) {
	const size = 4 << 20
	metered := new(meteredConn)
	meteredLeg := func(t *testing.T) (outer, inner net.Conn) {
		outer, metered.Conn = tcpLeg(t)
		return outer, metered
	}
	r := legs{tcpLeg, meteredLeg}.start(t, Tunnel{})
	transfer(t, r.server, r.client, size)
	require.EqualValues(t, size, metered.direct.Load())

	// A random first byte would now and then pass for the start of TLS, whose records the relay must see.
	_, err := r.client.Write([]byte{0})
	require.NoError(t, err)
	_, err = r.server.Read(make([]byte, 1))
	require.NoError(t, err)

	total := int64(size) + 1
	for deadline := time.Now().Add(waitTimeout); metered.direct.Load() == size; total += size {
		require.True(t, time.Now().Before(deadline), "every byte of the uploads has passed Write")
		transfer(t, r.client, r.server, size)
	}
	require.Eventually(t, func() bool { return metered.written.Load()+metered.direct.Load() == total },
		waitTimeout, time.Millisecond)
}
