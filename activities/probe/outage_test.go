package probe_test

import (
	"context"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// host is what happens to a connection to one address of a memoryNetwork.
type host func(address net.Addr) (net.Conn, error)

// memoryNetwork opens no socket. A connection to an address that it lacks times out.
type memoryNetwork map[string]host

func (n memoryNetwork) dial(ctx context.Context, _, address string) (net.Conn, error) {
	if h := n[address]; h != nil {
		return h(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address)))
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

type addressedConn struct {
	net.Conn
	remote net.Addr
}

func (c addressedConn) RemoteAddr() net.Addr { return c.remote }

func accepts(handle func(net.Conn)) host {
	return func(address net.Addr) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer func() { _ = server.Close() }()
			handle(server)
		}()
		return addressedConn{client, address}, nil
	}
}

func refuses(address net.Addr) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Addr: address, Err: syscall.ECONNREFUSED}
}

// waitsForTarget is a working proxy whose target drops packets. It sends other requests the response.
func waitsForTarget(response string) func(net.Conn) {
	return func(conn net.Conn) {
		if strings.HasPrefix(readRequest(conn), "CONNECT ") {
			hang(conn)
			return
		}
		_, _ = io.WriteString(conn, response)
	}
}

const (
	cloudProxy   = "192.0.2.1:3128"
	otherCloud   = "198.51.100.1:3128"
	lanProxy     = "10.0.0.1:3128"
	downTarget   = "203.0.113.1:443"
	downFallback = "203.0.113.2:443"
)

// probeInOutage probes a healthy proxy at cloudProxy while neither of its targets works.
func probeInOutage(t *testing.T, network memoryNetwork, usesTLS bool) (r probe.RoundResult) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := probe.Prober{
			Dial:           network.dial,
			OtherAddresses: func(context.Context) []string { return []string{otherCloud, lanProxy} },
		}
		r = p.Batch(t.Context(), []probe.Job{{
			Proxy: probe.Proxy{Address: cloudProxy, TLS: usesTLS}, Before: probe.HealthHealthy,
			Target: probe.Target{Host: "203.0.113.1", Port: 443}, Fallback: probe.Target{Host: "203.0.113.2", Port: 443},
		}}, nil)[0]
	})
	return r
}

func TestBatch_TellsDeadProxiesFromLiveOnesWhileTheTargetIsDown(t *testing.T) {
	t.Parallel()
	const down, responding, unknown = "down", "responding", "unknown"
	const badRequest = "HTTP/1.1 400 Bad Request\r\n\r\n"
	for name, tc := range map[string]struct {
		network memoryNetwork
		usesTLS bool
		want    string
	}{
		"reports the outage":    {memoryNetwork{cloudProxy: accepts(respondWith(connectFailed))}, false, responding},
		"waits for the target":  {memoryNetwork{cloudProxy: accepts(waitsForTarget(badRequest))}, false, responding},
		"closes on the ping":    {memoryNetwork{cloudProxy: accepts(waitsForTarget(""))}, false, unknown},
		"frozen":                {memoryNetwork{cloudProxy: accepts(hang)}, false, down},
		"frozen, with TLS":      {memoryNetwork{cloudProxy: accepts(hang)}, true, down},
		"stopped":               {memoryNetwork{cloudProxy: refuses}, false, down},
		"nothing replies":       {memoryNetwork{}, false, unknown},
		"only the LAN replies":  {memoryNetwork{lanProxy: accepts(hang)}, false, unknown},
		"another cloud replies": {memoryNetwork{otherCloud: accepts(hang)}, false, down},
		"the target refuses":    {memoryNetwork{downTarget: refuses}, false, down},
		"the fallback hangs":    {memoryNetwork{downFallback: accepts(hang)}, false, down},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := probeInOutage(t, tc.network, tc.usesTLS)
			if tc.want == down {
				require.Equal(t, v1.ReasonUnreachable, r.Verdict.Reason, r.Verdict.Text)
				require.Equal(t, probe.HealthUnhealthy, r.Health)
				require.Equal(t, 3, r.Tries)
				require.True(t, r.TargetDown)
				return
			}
			require.Equal(t, v1.ReasonInconclusive, r.Verdict.Reason, r.Verdict.Text)
			require.Equal(t, probe.HealthHealthy, r.Health)
			require.Equal(t, tc.want == responding, r.Verdict.Responding)
		})
	}
}

func TestBatch_NetworkOutageMidRoundIsInconclusive(t *testing.T) {
	t.Parallel()
	var dials atomic.Int32
	repliesOnce := func(address net.Addr) (net.Conn, error) {
		if dials.Add(1) > 1 {
			return nil, syscall.ENETUNREACH
		}
		return refuses(address)
	}
	r := probeInOutage(t, memoryNetwork{otherCloud: repliesOnce}, false)
	require.Equal(t, v1.ReasonInconclusive, r.Verdict.Reason, r.Verdict.Text)
	require.Equal(t, probe.HealthHealthy, r.Health)
	require.False(t, r.Changed)
	require.Contains(t, r.Verdict.Text, "at the end of the round nothing else replies")
}

func TestBatch_UsesTheFallbackOnlyWhileTheTargetIsDown(t *testing.T) {
	t.Parallel()
	first, fallback := newTarget(t), newTarget(t)
	fallback.Port = 8443
	// reaching returns a proxy that tunnels to one target, and sends any other request the response.
	reaching := func(only target, response string) probe.Proxy {
		return serve(t, func(conn net.Conn) {
			if !strings.HasPrefix(readRequest(conn), "CONNECT "+only.Address()) {
				_, _ = io.WriteString(conn, response)
				return
			}
			_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
			splice(conn, only.address)
		})
	}
	admitsOnlyFirst := serve(t, func(conn net.Conn) {
		response := denied
		if strings.HasPrefix(readRequest(conn), "CONNECT "+first.Address()) {
			response = connectFailed
		}
		_, _ = io.WriteString(conn, response)
	})
	for name, tc := range map[string]struct {
		targetUp bool
		proxy    probe.Proxy
		want     string
	}{
		"target up":                  {true, reaching(first, denied), v1.ReasonHealthy},
		"target down":                {false, reaching(fallback, connectFailed), v1.ReasonHealthy},
		"target down, no egress":     {false, serve(t, respondWith(connectFailed)), v1.ReasonNoEgress},
		"target down, denies all":    {false, serve(t, respondWith(denied)), v1.ReasonRefused},
		"target down, denies second": {false, admitsOnlyFirst, v1.ReasonInconclusive},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var fallbackDials, targetFailures atomic.Int32
			p := probe.Prober{Limits: longLimits(), Thresholds: fastThresholds()}
			p.TargetFailed = func(probe.Target) { targetFailures.Add(1) }
			p.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				switch {
				case address == fallback.Address():
					fallbackDials.Add(1)
					address = fallback.address
				case address == first.Address() && !tc.targetUp:
					return nil, syscall.ENETUNREACH
				}
				return first.dialer(first.address)(ctx, network, address)
			}
			job := probe.Job{Proxy: tc.proxy, Target: first.Target, Fallback: fallback.Target, Before: probe.HealthHealthy}
			r := p.Batch(t.Context(), []probe.Job{job}, nil)[0]
			require.Equal(t, tc.want, r.Verdict.Reason, r.Verdict.Text)
			require.Equal(t, tc.want == v1.ReasonRefused, r.TargetDown, "a failure through the fallback allows a replacement")
			require.Equal(t, tc.targetUp, fallbackDials.Load() == 0)
			require.Equal(t, tc.targetUp, targetFailures.Load() == 0)
		})
	}
}

func TestBatch_FallbackOutageMidRoundIsInconclusive(t *testing.T) {
	t.Parallel()
	first, fallback := newTarget(t), newTarget(t)
	fallback.Port = 8443
	var fallbackDials atomic.Int32
	p := probe.Prober{Limits: longLimits(), Thresholds: fastThresholds()}
	p.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		switch address {
		case first.Address():
			return nil, syscall.ENETUNREACH
		case fallback.Address():
			if dials := fallbackDials.Add(1); dials > 1 {
				return nil, syscall.ENETUNREACH
			}
		}
		return fallback.dialer(fallback.address)(ctx, network, address)
	}
	job := probe.Job{
		Proxy:    serve(t, respondWith(connectFailed)),
		Target:   first.Target,
		Fallback: fallback.Target,
		Before:   probe.HealthHealthy,
	}
	r := p.Batch(t.Context(), []probe.Job{job}, nil)[0]
	require.Equal(t, v1.ReasonInconclusive, r.Verdict.Reason, r.Verdict.Text)
	require.Equal(t, probe.HealthHealthy, r.Health)
	require.Contains(t, r.Verdict.Text, "it was down at the end of the round")
}
