package gateway

import (
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// answersLate opens tunnels, and ignores their end until answer is closed.
func answersLate(answer <-chan struct{}) behaviour {
	return httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
		serveSite(u, c, req)
		<-answer
		_, _ = io.WriteString(c, "late")
	})
}

func TestSlots_IgnoreClosedTunnelsToSilentSite(t *testing.T) {
	l, answer := newLab(t), make(chan struct{})
	defer close(answer)
	l.limitTokens(1)
	l.start(l.upstream("a", answersLate(answer)))
	for range 4 {
		require.NoError(t, l.openTunnel(tokenOne).Close())
	}
	l.openTunnel(tokenOne)
	l.assertAtLimit(tokenOne)
}

func TestSlots_CutOnlyHalfClosedTunnelsBeyondTwiceTheLimit(t *testing.T) {
	l, answer := newLab(t), make(chan struct{})
	l.limitTokens(1)
	l.start(l.upstream("a", answersLate(answer)))
	var tunnels []*client
	for range 3 {
		c := l.openTunnel(tokenOne)
		require.NoError(t, c.Conn.(*net.TCPConn).CloseWrite())
		tunnels = append(tunnels, c)
	}
	assert.Empty(t, tunnels[0].rest())
	close(answer)
	assert.Equal(t, "late", tunnels[1].rest())
	assert.Equal(t, "late", tunnels[2].rest())
}

func TestSlots_CountHalfClosedDownload(t *testing.T) {
	l := newLab(t)
	l.limitTokens(1)
	l.start(l.upstream("a", httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
		serveSite(u, c, req)
		for err := error(nil); err == nil; {
			_, err = c.Write(make([]byte, 64<<10))
		}
	})))
	c := l.openTunnel(tokenOne)
	defer c.Close()
	require.NoError(t, c.Conn.(*net.TCPConn).CloseWrite())
	_, err := c.reader.ReadByte()
	require.NoError(t, err)
	l.assertAtLimit(tokenOne)
}
