// Package gateway measures the worker binary's gateway role beside HAProxy and goproxy. The
// client, the proxy under test and a stub upstream are separate processes. The parts "distance"
// and "run" have Squid instead of the stub.
//
// Besides its limits, a part fails after a failed request or a failover, if a response has the
// wrong status, version or body, if TLS sessions are not resumed as the figure intends, or if the
// site does not get each POST exactly once.
package gateway

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

const (
	clients     = 32
	bulkTunnels = 4
	bulkBytes   = 16 << 20
	smallBytes  = 16 << 10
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
				values, err := run(ctx, round{name: name, size: c.Size, iteration: iteration, short: c.Short})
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
	return newPart("tunnels", "CPU per short tunnel with site rules, against HAProxy.", clients, []runner.Figure{
		{Name: "CPU against HAProxy", Unit: "µs/tunnel", Limit: runner.RatioAtMost(3.2)},
	}, func(ctx context.Context, r round) ([]runner.Sample, error) {
		cpu, err := compare(ctx, r, cpuPerTunnel(dialTunnel, r.size), egressfleetWithRules(), haproxy(unencrypted, ""))
		return []runner.Sample{{Value: cpu[0], Baseline: cpu[1]}}, err
	})
}

// Transfers measures the cost of relaying. The size is the number of tunnels with small responses.
func Transfers() runner.Part {
	return newPart("transfers", "CPU per GiB, against HAProxy with splice.", clients, []runner.Figure{
		{Name: "CPU against HAProxy, 16 MiB responses", Unit: "s/GiB", Limit: runner.RatioAtMost(1.2)},
		{Name: "CPU against HAProxy, 16 KiB responses", Unit: "s/GiB", Limit: runner.RatioAtMost(1.9)},
	}, func(ctx context.Context, r round) ([]runner.Sample, error) {
		both := []subject{egressfleet(unencrypted), haproxy(unencrypted, spliceOptions)}
		bulk, err := compare(ctx, r.named("bulk"), cpuPerGiB(bulkTunnels, bulkBytes), both...)
		if err != nil {
			return nil, err
		}
		small, err := compare(ctx, r.named("small"), cpuPerGiB(r.size, smallBytes), both...)
		return []runner.Sample{{Value: bulk[0], Baseline: bulk[1]}, {Value: small[0], Baseline: small[1]}}, err
	})
}

// TLS measures tunnels and transfers with TLS to the upstream. The size is the number of clients.
func TLS() runner.Part {
	return newPart("tls", "CPU with TLS to the upstream, against HAProxy with the same.", clients, []runner.Figure{
		{Name: "CPU against HAProxy, resumed sessions", Unit: "µs/tunnel", Limit: runner.RatioAtMost(0.4)},
		{Name: "CPU against HAProxy, full handshakes", Unit: "µs/tunnel", Limit: runner.RatioAtMost(0.45)},
		{Name: "CPU against HAProxy, 16 MiB responses", Unit: "s/GiB", Limit: runner.RatioAtMost(1.2)},
		{Name: "CPU against HAProxy, 16 KiB responses", Unit: "s/GiB", Limit: runner.RatioAtMost(1.6)},
	}, func(ctx context.Context, r round) (samples []runner.Sample, _ error) {
		for _, c := range []struct {
			name    string
			measure measurement[float64]
			stub    encryption
		}{
			{"tunnels", cpuPerTunnel(dialTunnel, r.size), resumed},
			{"tunnels", cpuPerTunnel(dialTunnel, r.size), fullHandshakes},
			{"bulk", cpuPerGiB(bulkTunnels, bulkBytes), fullHandshakes},
			{"small", cpuPerGiB(r.size, smallBytes), fullHandshakes},
		} {
			cpu, err := compare(ctx, r.named(c.name), c.measure, egressfleet(c.stub), haproxy(c.stub, ""))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
			samples = append(samples, runner.Sample{Value: cpu[0], Baseline: cpu[1]})
		}
		return samples, nil
	})
}

// Idle measures the cost of keeping a tunnel open. The size is the number of tunnels.
func Idle() runner.Part {
	const tunnels, shortTunnels = 5000, 200
	part := newPart("idle", "Memory and descriptors per idle tunnel, beside HAProxy.", tunnels, []runner.Figure{
		{Name: "RSS beside HAProxy", Unit: "KiB/tunnel", Limit: runner.AtMost(17)},
		{Name: "descriptors beside HAProxy", Unit: "per tunnel", Limit: runner.AtMost(2.5), Always: true},
	}, func(ctx context.Context, r round) ([]runner.Sample, error) {
		// Spares have a fixed number, so they are no part of the cost of a tunnel.
		both := []subject{egressfleet(unencrypted, noSpares), haproxy(unencrypted, "")}
		cost, err := compare(ctx, r, idleFootprint(dialTunnel, r.size), both...)
		return []runner.Sample{
			{Value: cost[0].kib, Baseline: cost[1].kib}, {Value: cost[0].descriptors, Baseline: cost[1].descriptors},
		}, err
	})
	part.ShortSize = shortTunnels
	return part
}

// NewHosts measures the first request to each of many HTTPS hosts. The size is the number of clients.
func NewHosts() runner.Part {
	part := newPart("hosts", "CPU for a new HTTPS host without rules, against goproxy.", clients, []runner.Figure{
		{Name: "CPU of a run against goproxy", Unit: "µs/host", Limit: runner.RatioAtMost(1.3)},
	}, func(ctx context.Context, r round) ([]runner.Sample, error) {
		var hosts atomic.Int64
		dialNewHost := func(ctx context.Context, b *testbed, buffer []byte) (connection, error) {
			return http1.atSite(manySites+int(hosts.Add(1))).dial(ctx, b, buffer)
		}
		cpu, err := compare(ctx, r, cpuPerTunnel(dialNewHost, r.size), runIntercepting(), goproxyIntercepting())
		return []runner.Sample{{Value: cpu[0], Baseline: cpu[1]}}, err
	})
	part.Name = "broad-hosts"
	return part
}

// Intercept measures requests in tunnels with tls-intercept. The size is the number of clients.
func Intercept() runner.Part {
	idle, download := runner.AtMost(64), runner.AtMost(16)
	return newPart("intercept", "CPU and memory with tls-intercept, against goproxy.", clients, []runner.Figure{
		{Name: "CPU against goproxy, HTTP/1.1", Unit: "µs/request", Limit: runner.RatioAtMost(1.6)},
		{Name: "CPU against goproxy, HTTP/2", Unit: "µs/request", Limit: runner.RatioAtMost(1.7)},
		{Name: "CPU against goproxy, new connections", Unit: "µs/request", Limit: runner.RatioAtMost(1.4)},
		{Name: "CPU of a run against goproxy, HTTP/1.1", Unit: "µs/request", Limit: runner.RatioAtMost(1.6)},
		{Name: "CPU of a run against goproxy, HTTP/2", Unit: "µs/request", Limit: runner.RatioAtMost(1.7)},
		{Name: "CPU of a run against goproxy, new connections", Unit: "µs/request", Limit: runner.RatioAtMost(1.4)},
		{Name: "idle RSS, HTTP/1.1", Unit: "KiB/connection", Limit: idle},
		{Name: "idle RSS, HTTP/2", Unit: "KiB/connection", Limit: idle},
		{Name: "RSS growth in a download, HTTP/1.1", Unit: "MiB", Limit: download},
		{Name: "RSS growth in a download, HTTP/2", Unit: "MiB", Limit: download},
	}, func(ctx context.Context, r round) (samples []runner.Sample, _ error) {
		idleConnections, downloadBytes := scaled(r, 2000), scaled[uint32](r, 1<<30)
		alone := []subject{egressfleetIntercepting()}
		both := []subject{alone[0], goproxyIntercepting()}
		ofRun := []subject{runIntercepting(), goproxyIntercepting()}
		for _, c := range []struct {
			name     string
			measure  measurement[float64]
			subjects []subject
		}{
			{"http1", cpuPerRequest(http1.dial, r.size, pageBytes), both},
			{"http2", cpuPerRequest(http2.dial, r.size, pageBytes), both},
			{"new", cpuPerTunnel(http1.dial, r.size), both},
			{"run-http1", cpuPerRequest(http1.dial, r.size, pageBytes), ofRun},
			{"run-http2", cpuPerRequest(http2.dial, r.size, pageBytes), ofRun},
			{"run-new", cpuPerTunnel(http1.dial, r.size), ofRun},
			{"idle-http1", idleKiB(http1.dial, idleConnections), alone},
			{"idle-http2", idleKiB(http2.dial, idleConnections), alone},
			{"download-http1", downloadGrowth(http1.dial, downloadBytes), alone},
			{"download-http2", downloadGrowth(http2.dial, downloadBytes), alone},
		} {
			values, err := compare(ctx, r.named(c.name), c.measure, c.subjects...)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
			values = append(values, 0) // stands for a missing baseline
			samples = append(samples, runner.Sample{Value: values[0], Baseline: values[1]})
		}
		return samples, nil
	})
}
