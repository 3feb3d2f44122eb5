package gateway

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

const (
	warmUp       = 200 * time.Millisecond
	loadDuration = 3 * time.Second
	idleDuration = 2 * time.Second
	idleBytes    = 32 << 10 // fetched by each tunnel before it goes idle
)

// operation is one unit of work of the numbered client. buffer is that client's scratch space.
type operation func(client int, buffer []byte) error

// repeat runs op at least once per client, until duration has passed or a call fails.
func repeat(ctx context.Context, clients int, duration time.Duration, op operation) (int64, error) {
	var count atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	deadline := time.Now().Add(duration)
	for client := range clients {
		group.Go(func() error {
			for buffer := make([]byte, chunkBytes); ctx.Err() == nil; {
				count.Add(1)
				if err := op(client, buffer); err != nil || !time.Now().Before(deadline) {
					return err
				}
			}
			return ctx.Err()
		})
	}
	err := group.Wait()
	return count.Load(), err
}

// cpuPer returns the subject's CPU seconds per operation.
func (b *testbed) cpuPer(ctx context.Context, clients int, op operation) (float64, error) {
	if _, err := repeat(ctx, clients, scaled(b.round, warmUp), op); err != nil {
		return 0, err
	}
	before, err := usage.Of(b.pid)
	if err != nil {
		return 0, err
	}
	count, err := repeat(ctx, clients, scaled(b.round, loadDuration), op)
	if err != nil {
		return 0, err
	}
	after, err := usage.Of(b.pid)
	return (after.CPU() - before.CPU()).Seconds() / float64(count), err
}

// fetchOnNew is the operation that opens a connection for one page.
func (b *testbed) fetchOnNew(ctx context.Context, dial dialer) operation {
	return func(_ int, buffer []byte) error {
		conn, err := dial(ctx, b, buffer)
		if err != nil {
			return err
		}
		return errors.Join(conn.fetch(pageBytes, buffer), conn.Close())
	}
}

// cpuPerTunnel returns microseconds.
func cpuPerTunnel(dial dialer, clients int) measurement[float64] {
	return func(ctx context.Context, b *testbed) (float64, error) {
		seconds, err := b.cpuPer(ctx, clients, b.fetchOnNew(ctx, dial))
		return seconds * 1e6, err
	}
}

// cpuPerGiB returns seconds.
func cpuPerGiB(tunnels int, responseBytes uint32) measurement[float64] {
	return func(ctx context.Context, b *testbed) (float64, error) {
		micros, err := cpuPerRequest(dialTunnel, tunnels, responseBytes)(ctx, b)
		return micros / 1e6 / float64(responseBytes) * (1 << 30), err
	}
}

// cpuPerRequest returns microseconds. The tunnels stay open.
func cpuPerRequest(dial dialer, tunnels int, responseBytes uint32) measurement[float64] {
	return func(ctx context.Context, b *testbed) (float64, error) {
		conns, err := b.openTunnels(ctx, dial, tunnels)
		if err != nil {
			return 0, err
		}
		seconds, err := b.cpuPer(ctx, tunnels, func(client int, buffer []byte) error {
			return conns[client].fetch(responseBytes, buffer)
		})
		return seconds * 1e6, err
	}
}

// openTunnels returns tunnels that have each fetched idleBytes. They are closed after the subject
// has stopped, so that its heap profile includes them.
func (b *testbed) openTunnels(ctx context.Context, dial dialer, count int) ([]connection, error) {
	conns := make([]connection, count)
	b.cleanups = slices.Insert(b.cleanups, 0, func() error {
		for _, conn := range conns {
			if conn != nil {
				_ = conn.Close()
			}
		}
		return nil
	})
	_, err := repeat(ctx, clients, 0, func(client int, buffer []byte) (err error) {
		for i := client; i < count && err == nil; i += clients {
			if conns[i], err = dial(ctx, b, buffer); err == nil {
				err = conns[i].fetch(idleBytes, buffer)
			}
		}
		return err
	})
	return conns, err
}

type footprint struct{ kib, descriptors float64 }

func (b *testbed) footprint() (footprint, error) {
	u, err := usage.Of(b.pid)
	if err != nil {
		return footprint{}, err
	}
	descriptors, err := usage.Descriptors(b.pid)
	return footprint{kib: float64(u.RSS) / (1 << 10), descriptors: float64(descriptors)}, err
}

// idleFootprint returns the subject's growth per idle tunnel.
func idleFootprint(dial dialer, tunnels int) measurement[footprint] {
	return func(ctx context.Context, b *testbed) (footprint, error) {
		// One tunnel pages the code in. A longer warm-up would leave free heap for the tunnels to use.
		if _, err := b.openTunnels(ctx, dial, 1); err != nil {
			return footprint{}, err
		}
		before, err := b.footprint()
		if err != nil {
			return footprint{}, err
		}
		conns, err := b.openTunnels(ctx, dial, tunnels)
		if err != nil {
			return footprint{}, err
		}
		if err := sleep.For(ctx, scaled(b.round, idleDuration)); err != nil {
			return footprint{}, err
		}
		after, err := b.footprint()
		// A proxy that had dropped its tunnels would look cheap.
		for i, buffer := 0, make([]byte, requestBytes); i < tunnels && err == nil; i++ {
			err = conns[i].fetch(1, buffer)
		}
		n := float64(tunnels)
		return footprint{kib: (after.kib - before.kib) / n, descriptors: (after.descriptors - before.descriptors) / n}, err
	}
}

// idleKiB is idleFootprint without the descriptors.
func idleKiB(dial dialer, tunnels int) measurement[float64] {
	return func(ctx context.Context, b *testbed) (float64, error) {
		cost, err := idleFootprint(dial, tunnels)(ctx, b)
		return cost.kib, err
	}
}

// downloadGrowth returns by how many MiB the subject's peak RSS during a download exceeds its RSS before.
func downloadGrowth(dial dialer, size uint32) measurement[float64] {
	return func(ctx context.Context, b *testbed) (float64, error) {
		conns, err := b.openTunnels(ctx, dial, 1)
		if err != nil {
			return 0, err
		}
		before, err := usage.Of(b.pid)
		if err != nil {
			return 0, err
		}
		if err := conns[0].fetch(size, make([]byte, chunkBytes)); err != nil {
			return 0, err
		}
		after, err := usage.Of(b.pid)
		return float64(after.PeakRSS-before.RSS) / (1 << 20), err
	}
}
