package gateway

import (
	"bytes"
	"net"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func openFiles(t require.TestingT) int {
	dir, err := os.Open("/dev/fd")
	require.NoError(t, err)
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	require.NoError(t, err)
	return len(names)
}

// awaitBlockedGoroutines returns once no other goroutine is ready to run. The parts of the gateway have then started
// their workers, which on a busy machine can take longer than a request.
func awaitBlockedGoroutines() {
	for {
		var stacks bytes.Buffer
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 2)
		if !bytes.Contains(stacks.Bytes(), []byte("[runnable")) {
			return
		}
		runtime.Gosched()
	}
}

func TestResources_TwoDescriptorsPerTunnel(t *testing.T) {
	l := newLab(t)
	l.start(l.upstream("a", working))
	before := openFiles(t)
	var tunnels []*client
	for range 400 {
		tunnels = append(tunnels, l.openTunnel(""))
	}
	for _, c := range tunnels {
		require.True(t, c.echoes())
	}
	// The client and the upstream hold one more each.
	assert.LessOrEqual(t, openFiles(t)-before, 400*(2+2))
}

func TestResources_ReturnToBaseline(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // finalizers would close leaked sockets
	l := newLab(t)
	l.opts.Limits.HalfCloseTimeout = 10 * time.Millisecond
	release := make(chan struct{})
	l.start(l.upstream("a", httpProxy(func(u *testUpstream, c net.Conn, req *http.Request) {
		serveSite(u, c, req)
		<-release // neither responds nor closes
	})))
	require.True(t, l.openTunnel("").echoes())
	awaitBlockedGoroutines()
	files, goroutines := openFiles(t), runtime.NumGoroutine()

	var clients []*client
	for range 100 {
		c := l.openTunnel("")
		require.NoError(t, c.Conn.(*net.TCPConn).CloseWrite())
		clients = append(clients, c)
	}
	for request := range malformed {
		c := l.client()
		c.send(request)
		clients = append(clients, c)
	}
	for _, c := range clients {
		c.rest() // returns when the gateway closes
		require.NoError(t, c.Close())
	}
	close(release)
	assert.EventuallyWithT(t, func(t *assert.CollectT) {
		assert.LessOrEqual(t, openFiles(t), files)
		assert.LessOrEqual(t, runtime.NumGoroutine(), goroutines+1) // this check runs in one
		assert.InDelta(t, 1, testutil.ToFloat64(l.metrics.connections), 0)
	}, time.Minute, 10*time.Millisecond)
}
