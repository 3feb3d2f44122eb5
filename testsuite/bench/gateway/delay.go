package gateway

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

// serveDelayed relays l's connections to target as if that were roundTrip away, until l is closed.
// It loses nothing and has no congestion window, so it suits only small pages. It adds the bytes
// of both directions to total.
func serveDelayed(
	ctx context.Context, l net.Listener, target string, roundTrip time.Duration, total *atomic.Int64,
) error {
	return accept(l, func(near net.Conn) {
		// The kernel has completed the TCP handshake at once. Over a real distance, the client could
		// send nothing for one round trip.
		connected := time.Now().Add(roundTrip)
		far, err := new(net.Dialer).DialContext(ctx, "tcp", target)
		if err != nil {
			return
		}
		defer far.Close()
		var directions sync.WaitGroup
		relay := func(to, from net.Conn) {
			copyDelayed(ctx, to, io.TeeReader(from, byteCounter{total}), connected, roundTrip/2)
			if tcp, ok := to.(*net.TCPConn); ok {
				_ = tcp.CloseWrite()
			}
		}
		directions.Go(func() { relay(far, near) })
		directions.Go(func() { relay(near, far) })
		directions.Wait()
	})
}

type byteCounter struct{ total *atomic.Int64 }

func (c byteCounter) Write(p []byte) (int, error) {
	c.total.Add(int64(len(p)))
	return len(p), nil
}

// packet is data on its way. An empty one delays the end of the stream.
type packet struct {
	data    []byte
	arrival time.Time
}

// copyDelayed delivers each read, and the end of the stream, delay after it was sent. What was
// sent before notBefore counts as sent then.
func copyDelayed(ctx context.Context, to io.Writer, from io.Reader, notBefore time.Time, delay time.Duration) {
	const maxInFlight = 64
	inFlight := make(chan packet, maxInFlight)
	send := func(data []byte) {
		wait := max(time.Until(notBefore), 0) + delay
		inFlight <- packet{data: bytes.Clone(data), arrival: time.Now().Add(wait)}
	}
	go func() {
		defer close(inFlight)
		buffer := make([]byte, smallBytes)
		for {
			n, err := from.Read(buffer)
			send(buffer[:n])
			if err != nil {
				return
			}
		}
	}()
	// Errors do not end this loop, because the reader would then block on a full channel.
	for p := range inFlight {
		_ = sleep.For(ctx, time.Until(p.arrival))
		if len(p.data) > 0 {
			_, _ = to.Write(p.data)
		}
	}
}
