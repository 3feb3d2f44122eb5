package relay

import (
	"bytes"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/http1"
)

type closable struct {
	running
	*Closer
}

func (l legs) prepare(t *testing.T, tunnel Tunnel) closable {
	r := closable{running: running{done: make(chan [2]int64, 1)}}
	r.client, r.front = l.client(t)
	r.server, r.back = l.server(t)
	t.Cleanup(func() { _, _ = r.client.Close(), r.server.Close() })
	done := r.reportTotals(&tunnel)
	closer, start := tunnel.Prepare(r.front, r.back, nil)
	r.Closer = closer
	start(done)
	return r
}

// simulateClosing runs test with a tunnel that has carried enough responses of 100 bytes to hold the next.
func simulateClosing(t *testing.T, tunnel Tunnel, test func(*testing.T, closable)) {
	synctest.Test(t, func(t *testing.T) {
		r := legs{duplexLeg, duplexLeg}.prepare(t, tunnel)
		r.exchange(t, handshakeReplies+1, 100)
		transfer(t, r.client, r.server, 1)
		r.SetGoal(Goal{Soon: true})
		test(t, r)
	})
}

func (r closable) exchange(t *testing.T, times, size int) {
	for range times {
		transfer(t, r.client, r.server, 1)
		transfer(t, r.server, r.client, size)
	}
}

// respond sends size bytes that end in "!", and reads all but that one.
func (r closable) respond(t *testing.T, size int) {
	go r.server.Write(append(bytes.Repeat([]byte("."), size-1), '!')) //nolint:errcheck // the read shows the result
	_, err := io.ReadFull(r.client, make([]byte, size-1))
	require.NoError(t, err)
}

// rest reads until the end of the stream.
func rest(t *testing.T, c net.Conn) string {
	b, err := io.ReadAll(c)
	require.NoError(t, err)
	return string(b)
}

func (r closable) holding() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.held
}

func TestCloser_SendsLastByteAndEndAfterQuietPeriod(t *testing.T) {
	var received atomic.Int64
	// The hold must not count as idle time.
	tunnel := Tunnel{IdleTimeout: time.Second, Count: func(_, n int64) { received.Add(n) }}
	simulateClosing(t, tunnel, func(t *testing.T, r closable) {
		r.respond(t, 100)
		start := time.Now()
		_, err := io.ReadFull(r.client, make([]byte, 1))
		require.NoError(t, err)
		require.Equal(t, usualQuiet, time.Since(start))
		synctest.Wait()
		_, err = io.WriteString(r.client, "too late")
		require.NoError(t, err, "unread data would turn the FIN into a reset")
		require.Empty(t, rest(t, r.client))
		require.Empty(t, rest(t, r.server))
		require.Equal(t, [2]int64{4, 400}, await(t, r.done))
		require.EqualValues(t, 400, received.Load())
		require.Equal(t, Closed, r.Outcome())
	})
}

func TestCloser_ReleasesByteAtOnce(t *testing.T) {
	for name, event := range map[string]func(closable){
		"site sends more":    func(r closable) { _, _ = io.WriteString(r.server, "more") },
		"site half-closes":   func(r closable) { _ = CloseWrite(r.server) },
		"client sends":       func(r closable) { _, _ = io.WriteString(r.client, "?") },
		"client half-closes": func(r closable) { _ = CloseWrite(r.client) },
		"goal is withdrawn":  func(r closable) { r.SetGoal(Goal{}) },
	} {
		t.Run(name, func(t *testing.T) {
			simulateClosing(t, Tunnel{}, func(t *testing.T, r closable) {
				r.respond(t, 100)
				synctest.Wait()
				require.True(t, r.holding())
				start, b := time.Now(), make([]byte, 1)
				event(r)
				_, err := r.client.Read(b)
				require.NoError(t, err)
				require.Equal(t, "!", string(b))
				require.Zero(t, time.Since(start))
				require.Equal(t, Ended, r.Outcome())
			})
		})
	}
}

func TestCloser_WaitsForClientThatDoesNotRead(t *testing.T) {
	simulateClosing(t, Tunnel{}, func(t *testing.T, r closable) {
		_, _ = r.server.Write(make([]byte, 100))
		<-time.After(time.Minute)
		_, err := io.ReadFull(r.client, make([]byte, 99))
		require.NoError(t, err)
		<-time.After(usualQuiet - time.Millisecond)
		require.Equal(t, Ended, r.Outcome(), "the site may have been waiting to send more")
		require.Len(t, rest(t, r.client), 1)
	})
}

func TestCloser_WaitsForSiteThatDoesNotRead(t *testing.T) {
	simulateClosing(t, Tunnel{}, func(t *testing.T, r closable) {
		_, _ = io.WriteString(r.client, "upload")
		synctest.Wait()
		r.respond(t, 100)
		go io.Copy(io.Discard, r.client) //nolint:errcheck // ends with the test
		<-time.After(time.Minute)
		require.Equal(t, Ended, r.Outcome())
	})
}

func TestCloser_EndsTunnelThatSiteHasClosed(t *testing.T) {
	simulateClosing(t, Tunnel{}, func(t *testing.T, r closable) {
		require.NoError(t, CloseWrite(r.server))
		await(t, r.done)
		require.Equal(t, Ended, r.Outcome())
	})
}

func TestCloser_ReportsCutOnlyAfterDeadline(t *testing.T) {
	for wait, want := range map[time.Duration]Outcome{time.Minute - 1: Ended, time.Minute: Cut} {
		simulateClosing(t, Tunnel{}, func(t *testing.T, r closable) {
			r.SetGoal(Goal{Deadline: time.Now().Add(time.Minute)})
			<-time.After(wait)
			require.NoError(t, r.server.Close())
			<-time.After(time.Second)
			require.NoError(t, r.client.Close())
			await(t, r.done)
			require.Equal(t, want, r.Outcome())
		})
	}
}

// holdLargeResponse leaves a byte held that would have been spliced without the Closer.
func holdLargeResponse(t *testing.T, l legs) closable {
	const size = 3 << 20
	r := l.prepare(t, Tunnel{})
	r.exchange(t, handshakeReplies+1, size)
	transfer(t, r.client, r.server, 1)
	r.SetGoal(Goal{Soon: true})
	r.respond(t, size)
	// The last byte may come in a read of its own, and a slow machine may miss the hold.
	isHeld := func() bool { return r.holding() || r.Outcome() == Closed }
	require.Eventually(t, isHeld, time.Minute, time.Millisecond)
	return r
}

func TestCloser_ClosesSocketsWithoutReset(t *testing.T) {
	onSockets(t, func(t *testing.T, l legs) {
		r := holdLargeResponse(t, l)
		require.Equal(t, "!", rest(t, r.client))
		require.Equal(t, [2]int64{4, 4 * 3 << 20}, await(t, r.done))
		require.Equal(t, Closed, r.Outcome())
		require.Empty(t, rest(t, r.server))
	})
}

func TestCloser_DeliversByteWhenExitResets(t *testing.T) {
	onSockets(t, func(t *testing.T, l legs) {
		r := holdLargeResponse(t, l)
		http1.Reset(r.server)
		require.Equal(t, "!", rest(t, r.client))
	})
}
