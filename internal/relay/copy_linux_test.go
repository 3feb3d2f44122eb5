package relay

import (
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func descriptors(t *testing.T) int {
	entries, err := os.ReadDir("/proc/self/fd")
	require.NoError(t, err)
	return len(entries)
}

func liveHeap() int {
	runtime.GC()
	runtime.GC() // a sync.Pool takes two cycles to empty
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestTunnel_HoldsNoPipeOrBufferWhileIdle(t *testing.T) {
	for name, l := range map[string]legs{"TCP": {tcpLeg, tcpLeg}, "portable": {wrappedLeg, wrappedLeg}} {
		t.Run(name, func(t *testing.T) {
			defer debug.SetGCPercent(debug.SetGCPercent(-1)) // finalizers must not be needed
			heap := liveHeap()
			tunnels := make([]running, 2*maxPipes)
			for i := range tunnels {
				tunnels[i] = l.start(t, Tunnel{IdleTimeout: time.Hour})
			}
			sockets := descriptors(t)
			for _, r := range tunnels {
				transfer(t, r.server, r.client, 512<<10)
			}
			require.Eventually(t, func() bool { return descriptors(t) <= sockets }, waitTimeout, 10*time.Millisecond)
			require.Eventually(t, func() bool { return liveHeap()-heap < len(tunnels)*(12<<10) },
				waitTimeout, 50*time.Millisecond)
			for _, r := range tunnels {
				transfer(t, r.server, r.client, 1)
			}
		})
	}
}

func TestTunnel_CopiesWhenAllPipesAreTaken(t *testing.T) {
	for range maxPipes {
		pipeSlots <- struct{}{}
		t.Cleanup(func() { <-pipeSlots })
	}
	r := legs{tcpLeg, tcpLeg}.start(t, Tunnel{})
	sockets := descriptors(t)
	transfer(t, r.server, r.client, 4<<20)
	require.LessOrEqual(t, descriptors(t), sockets)
}
