// Package gateway measures the worker binary's gateway role beside HAProxy, Squid and goproxy. The
// client, the proxy under test and a stub upstream are separate processes.
package gateway

import (
	"context"
	"fmt"
	"math"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

const (
	clients      = 32
	bulkTunnels  = 4
	bulkBytes    = 16 << 20
	fewUpstreams = 100
	reusedIDs    = 100 // few enough that the warm-up pins them all
)

// newPart returns a part without a shared fixture, since each measurement starts its own processes.
func newPart(
	name, description string, size int, figures []runner.Figure, run func(context.Context, round) ([]runner.Sample, error),
) runner.Part {
	return runner.Part{
		Name: "gateway-" + name, Description: description, Figures: figures,
		Size: size, ShortSize: size,
		Open: func(_ context.Context, c runner.Config) (runner.Fixture, error) {
			return runner.Fixture{Run: func(ctx context.Context, iteration int) (runner.Samples, error) {
				values, err := run(ctx, round{name: name, size: c.Size, iteration: iteration})
				samples := runner.Samples{}
				for i, value := range values {
					samples[figures[i].Name] = value
				}
				return samples, err
			}}, nil
		},
	}
}

// Tunnels measures the cost of setting up a tunnel. The size is the number of clients.
func Tunnels() runner.Part {
	return newPart("tunnels", "CPU per short tunnel, against HAProxy in TCP mode and Squid.", clients, []runner.Figure{
		{Name: "CPU against HAProxy", Unit: "µs/tunnel", Limit: runner.RatioAtMost(2)},
		{Name: "CPU against Squid", Unit: "µs/tunnel", Limit: runner.RatioAtMost(0.9)},
	}, func(ctx context.Context, r round) ([]runner.Sample, error) {
		cpu, err := compare(ctx, r, cpuPerTunnel(dialTunnel, r.size, 0), egressfleet(stubPorts), haproxy(""), squid())
		return []runner.Sample{{Value: cpu[0], Baseline: cpu[1]}, {Value: cpu[0], Baseline: cpu[2]}}, err
	})
}

// Sites measures what site rules cost. The size is the number of clients.
func Sites() runner.Part {
	return newPart("sites", "CPU per short tunnel with site rules, against none.", clients, []runner.Figure{
		{Name: "CPU against no rules", Unit: "µs/tunnel", Limit: runner.RatioAtMost(1.1)},
	}, func(ctx context.Context, r round) ([]runner.Sample, error) {
		cpu, err := compare(ctx, r, cpuPerTunnel(dialTunnel, r.size, 0), egressfleetWithRules(), egressfleet(stubPorts))
		return []runner.Sample{{Value: cpu[0], Baseline: cpu[1]}}, err
	})
}

// TLS measures what encrypting the hop to the upstream costs. The size is the number of clients.
func TLS() runner.Part {
	return newPart("tls", "CPU with TLS to the upstream, against none.", clients, []runner.Figure{
		{Name: "CPU against none, resumed sessions", Unit: "µs/tunnel"},
		{Name: "CPU against none, full handshakes", Unit: "µs/tunnel"},
		{Name: "CPU against none, bulk", Unit: "s/GiB"},
	}, func(ctx context.Context, r round) ([]runner.Sample, error) {
		plain, secure := egressfleet(stubPorts), egressfleetWith(stubPorts, resumed)
		full := egressfleetWith(stubPorts, fullHandshakes)
		cpu, err := compare(ctx, r, cpuPerTunnel(dialTunnel, r.size, 0), plain, secure, full)
		if err != nil {
			return nil, err
		}
		bulk, err := compare(ctx, r, cpuPerGiB(bulkTunnels, bulkBytes), plain, secure)
		return []runner.Sample{
			{Value: cpu[1], Baseline: cpu[0]}, {Value: cpu[2], Baseline: cpu[0]}, {Value: bulk[1], Baseline: bulk[0]},
		}, err
	})
}

// Bulk measures the cost of relaying 16 MiB responses. The size is the number of tunnels.
func Bulk() runner.Part { return transfer("bulk", bulkTunnels, bulkBytes, runner.RatioAtMost(1.1)) }

// Small measures the cost of relaying 16 KiB responses. The size is the number of tunnels.
func Small() runner.Part { return transfer("small", clients, 16<<10, runner.Limit{}) }

func transfer(name string, tunnels int, responseBytes uint32, limit runner.Limit) runner.Part {
	return newPart(name, "CPU per GiB in "+name+" responses, against HAProxy with splice.", tunnels, []runner.Figure{
		{Name: "CPU against HAProxy with splice", Unit: "s/GiB", Limit: limit},
	}, func(ctx context.Context, r round) ([]runner.Sample, error) {
		cpu, err := compare(ctx, r, cpuPerGiB(r.size, responseBytes), egressfleet(stubPorts), haproxy(spliceOptions))
		return []runner.Sample{{Value: cpu[0], Baseline: cpu[1]}}, err
	})
}

// Idle measures the cost of keeping a tunnel open. The size is the number of tunnels.
func Idle() runner.Part {
	const tunnels = 5000
	return newPart("idle", "Memory and descriptors per idle tunnel, beside HAProxy.", tunnels, []runner.Figure{
		{Name: "RSS beside HAProxy", Unit: "KiB/tunnel", Limit: runner.AtMost(16)},
		{Name: "descriptors beside HAProxy", Unit: "per tunnel", Limit: runner.AtMost(2.5)},
	}, func(ctx context.Context, r round) ([]runner.Sample, error) {
		cost, err := compare(ctx, r, idleFootprint(dialTunnel, r.size), egressfleet(stubPorts), haproxy(""))
		return []runner.Sample{
			{Value: cost[0].kib, Baseline: cost[1].kib}, {Value: cost[0].descriptors, Baseline: cost[1].descriptors},
		}, err
	})
}

// Upstreams measures how selection scales. The size is the number of upstreams.
func Upstreams() runner.Part {
	limit := runner.RatioAtMost(1.3)
	return newPart("upstreams", "CPU per tunnel with many upstreams, against 100.", 10000, []runner.Figure{
		{Name: "CPU against 100, no sticky ids", Unit: "µs/tunnel", Limit: limit},
		{Name: "CPU against 100, reused ids", Unit: "µs/tunnel", Limit: limit},
		{Name: "CPU against 100, new ids", Unit: "µs/tunnel", Limit: limit},
	}, func(ctx context.Context, r round) (samples []runner.Sample, _ error) {
		for _, c := range []struct {
			name string
			ids  int64
		}{{"no-ids", 0}, {"reused-ids", reusedIDs}, {"new-ids", math.MaxInt64}} {
			r.name = "upstreams-" + c.name
			measure := cpuPerTunnel(dialTunnel, clients, c.ids)
			cpu, err := compare(ctx, r, measure, egressfleet(r.size), egressfleet(fewUpstreams))
			if err != nil {
				return nil, err
			}
			samples = append(samples, runner.Sample{Value: cpu[0], Baseline: cpu[1]})
		}
		return samples, nil
	})
}

// HTTP measures plain requests. The size is the number of connections.
func HTTP() runner.Part {
	return newPart("http", "Plain HTTP throughput and added latency, beside Squid.", clients, []runner.Figure{
		{Name: "rate beside Squid", Unit: "requests/s"},
		{Name: "added p99 beside Squid", Unit: "ms"},
	}, func(ctx context.Context, r round) ([]runner.Sample, error) {
		speed, err := compare(ctx, r, plainSpeed(r.size), egressfleet(stubPorts), squid())
		return []runner.Sample{
			{Value: speed[0].rate, Baseline: speed[1].rate}, {Value: speed[0].addedP99, Baseline: speed[1].addedP99},
		}, err
	})
}

// Intercept measures requests in tunnels with tls-intercept. The size is the number of clients.
func Intercept() runner.Part {
	const idleConnections, downloadBytes = 2000, 1 << 30
	cpu, idle, download := runner.RatioAtMost(1), runner.AtMost(64), runner.AtMost(16)
	part := newPart("intercept", "CPU and memory with tls-intercept, against goproxy.", clients, []runner.Figure{
		{Name: "CPU against goproxy, HTTP/1.1", Unit: "µs/request", Limit: cpu},
		{Name: "CPU against goproxy, HTTP/2", Unit: "µs/request", Limit: cpu},
		{Name: "CPU against goproxy, new connections", Unit: "µs/request", Limit: cpu},
		{Name: "idle RSS, HTTP/1.1", Unit: "KiB/connection", Limit: idle},
		{Name: "idle RSS, HTTP/2", Unit: "KiB/connection", Limit: idle},
		{Name: "RSS growth in a download, HTTP/1.1", Unit: "MiB", Limit: download},
		{Name: "RSS growth in a download, HTTP/2", Unit: "MiB", Limit: download},
	}, func(ctx context.Context, r round) (samples []runner.Sample, _ error) {
		alone := []subject{egressfleetIntercepting()}
		both := []subject{alone[0], goproxyIntercepting()}
		for _, c := range []struct {
			name     string
			measure  measurement[float64]
			subjects []subject
		}{
			{"http1", cpuPerRequest(http1.dial, r.size, pageBytes), both},
			{"http2", cpuPerRequest(http2.dial, r.size, pageBytes), both},
			{"new", cpuPerTunnel(http1.dial, r.size, 0), both},
			{"idle-http1", idleKiB(http1.dial, idleConnections), alone},
			{"idle-http2", idleKiB(http2.dial, idleConnections), alone},
			{"download-http1", downloadGrowth(http1.dial, downloadBytes), alone},
			{"download-http2", downloadGrowth(http2.dial, downloadBytes), alone},
		} {
			r.name = "intercept-" + c.name
			values, err := compare(ctx, r, c.measure, c.subjects...)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
			values = append(values, 0) // stands for a missing baseline
			samples = append(samples, runner.Sample{Value: values[0], Baseline: values[1]})
		}
		return samples, nil
	})
	part.Runs = 3
	return part
}
