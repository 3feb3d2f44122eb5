package probe_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func fastThresholds() probe.Thresholds {
	return probe.Thresholds{Fall: 3, Rise: 2, Pause: time.Millisecond}
}

// countingDialer counts direct dials to the target.
func countingDialer(
	tgt target, direct string, dials *atomic.Int32,
) func(context.Context, string, string) (net.Conn, error) {
	dial := tgt.dialer(direct)
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == tgt.Address() {
			dials.Add(1)
		}
		return dial(ctx, network, address)
	}
}

// See claffin/cloudproxy#28: sequential checks let hung proxies delay the rest.
func TestBatch_HungProxiesDoNotBlockOthers(t *testing.T) {
	t.Parallel()
	const all, healthy = 1000, 900
	tgt := newTarget(t)
	good, bad := serve(t, tunnelTo(tgt.address)), serve(t, hang)
	jobs := make([]probe.Job, all)
	for i := range jobs {
		jobs[i] = probe.Job{Proxy: good, Target: tgt.Target, Before: probe.HealthHealthy}
		if i%10 == 3 {
			jobs[i].Proxy = bad
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*longWait)
	defer cancel()
	// The hanging proxies time out only after all others are done, so a batch that
	// waits for one of them cannot finish.
	stall, expire := context.WithCancel(ctx)
	defer expire()
	p := probe.Prober{Limits: longLimits(), Thresholds: fastThresholds()}
	p.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := tgt.dialer(tgt.address)(ctx, network, address)
		if err == nil && address == bad.Address {
			conn = stalledConn{conn, stall.Done()}
		}
		return conn, err
	}
	var last atomic.Int32
	results := p.Batch(ctx, jobs, func(done, total int) {
		require.Equal(t, all, total)
		last.Store(max(last.Load(), int32(done))) // counts can arrive out of order
		if done == healthy {
			expire()
		}
	})
	require.NoError(t, ctx.Err(), "the hanging proxies blocked the others")
	require.EqualValues(t, all, last.Load())
	for i, r := range results {
		want := v1.ReasonHealthy
		if i%10 == 3 {
			want = v1.ReasonUnreachable
		}
		require.Equal(t, want, r.Verdict.Reason, "%d: %s", i, r.Verdict.Text)
	}
}

func TestBatch_TimeoutIsInconclusive(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	jobs := make([]probe.Job, 200)
	for i := range jobs {
		jobs[i] = probe.Job{Proxy: pipeProxy, Target: tgt.Target, Before: probe.HealthHealthy}
	}
	synctest.Test(t, func(t *testing.T) {
		const timeout = 200 * time.Millisecond
		p := probe.Prober{Limits: longLimits(), Concurrency: 20, Dial: pipeDialer(tgt, hang)}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		start := time.Now()
		results := p.Batch(ctx, jobs, nil)
		require.Equal(t, timeout, time.Since(start))
		for _, r := range results {
			require.Equal(t, v1.ReasonInconclusive, r.Verdict.Reason)
			require.Equal(t, probe.CauseOurs, r.Verdict.Cause)
			require.Equal(t, probe.HealthHealthy, r.Health)
			require.False(t, r.Changed)
		}
	})
}

func TestBatch_ReturnsResultsInOrder(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	good, bad := serve(t, tunnelTo(tgt.address)), serve(t, respondWith(denied))
	var dials atomic.Int32
	p := probe.Prober{Limits: longLimits(), Thresholds: fastThresholds(), Dial: countingDialer(tgt, tgt.address, &dials)}
	results := p.Batch(t.Context(), []probe.Job{
		{Proxy: good, Target: tgt.Target, Before: probe.HealthHealthy},
		{Proxy: bad, Target: tgt.Target, Before: probe.HealthHealthy},
		{Proxy: good, Target: tgt.Target, Before: probe.HealthUnhealthy},
		{Proxy: bad, Target: tgt.Target},
		{Proxy: bad, Before: probe.HealthHealthy},
	}, nil)
	var got []string
	for _, r := range results {
		got = append(got, fmt.Sprintf("%s %t %s %d", r.Health, r.Changed, r.Verdict.Reason, r.Tries))
	}
	require.Equal(t, []string{
		"healthy false Healthy 1", "unhealthy true Refused 3", "healthy true Healthy 2", "unhealthy true Refused 1",
		"healthy false NoTarget 1",
	}, got)
	require.EqualValues(t, 1, dials.Load(), "one control probe per target")
}

func TestBatch_RunsControlProbePerTarget(t *testing.T) {
	t.Parallel()
	tgt, other := newTarget(t), newTarget(t)
	other.Port = 8443 // a distinct, unreachable target
	unreached := serve(t, respondWith(connectFailed))
	p := probe.Prober{Limits: longLimits(), Thresholds: fastThresholds(), Dial: tgt.dialer(tgt.address)}
	p.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == other.Address() {
			return nil, io.EOF
		}
		return tgt.dialer(tgt.address)(ctx, network, address)
	}
	results := p.Batch(t.Context(), []probe.Job{
		{Proxy: unreached, Target: tgt.Target, Before: probe.HealthHealthy},
		{Proxy: unreached, Target: other.Target, Before: probe.HealthHealthy},
	}, nil)
	require.Equal(t, v1.ReasonNoEgress, results[0].Verdict.Reason)
	require.Equal(t, probe.HealthUnhealthy, results[0].Health)
	require.Equal(t, v1.ReasonInconclusive, results[1].Verdict.Reason)
	require.Equal(t, probe.HealthHealthy, results[1].Health)
}

func TestBatch_TargetOutageMidRoundIsInconclusive(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	var dials atomic.Int32
	p := probe.Prober{Limits: longLimits(), Thresholds: fastThresholds()}
	p.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == tgt.Address() && dials.Add(1) > 1 {
			return nil, io.EOF // only the first control probe succeeds
		}
		return tgt.dialer(tgt.address)(ctx, network, address)
	}
	results := p.Batch(t.Context(), []probe.Job{
		{Proxy: serve(t, respondWith(connectFailed)), Target: tgt.Target, Before: probe.HealthHealthy},
		{Proxy: serve(t, respondWith(denied)), Target: tgt.Target, Before: probe.HealthHealthy},
		{Proxy: serve(t, respondWith(connectFailed)), Target: tgt.Target, Before: probe.HealthUnhealthy},
	}, nil)
	require.EqualValues(t, 2, dials.Load())
	require.Equal(t, v1.ReasonInconclusive, results[0].Verdict.Reason)
	require.Equal(t, probe.HealthHealthy, results[0].Health)
	require.False(t, results[0].Changed)
	require.Contains(t, results[0].Verdict.Text, "down at the end of the round")
	require.Equal(t, v1.ReasonRefused, results[1].Verdict.Reason, "a refusal does not depend on the target")
	require.Equal(t, v1.ReasonInconclusive, results[2].Verdict.Reason, "an outage must not cause a replacement")
	require.Equal(t, probe.HealthUnhealthy, results[2].Health)
}

func TestBatch_SetsTargetDown(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	for name, direct := range map[string]string{"target up": tgt.address, "target down": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := probe.Prober{Limits: longLimits(), Thresholds: fastThresholds(), Dial: tgt.dialer(direct)}
			r := p.Batch(t.Context(), []probe.Job{
				{Proxy: serve(t, respondWith(denied)), Target: tgt.Target, Before: probe.HealthUnhealthy},
			}, nil)[0]
			require.Equal(t, v1.ReasonRefused, r.Verdict.Reason, "a refusal does not depend on the target")
			require.Equal(t, direct == "", r.TargetDown)
		})
	}
}

func TestBatch_LimitsConcurrency(t *testing.T) {
	t.Parallel()
	tgt := newTarget(t)
	var mu sync.Mutex
	var active, peak int
	proxy := serve(t, func(conn net.Conn) {
		mu.Lock()
		active++
		peak = max(peak, active)
		mu.Unlock()
		readRequest(conn)
		mu.Lock()
		active-- // before the response lets the next attempt start
		mu.Unlock()
		_, _ = io.WriteString(conn, denied)
	})
	jobs := make([]probe.Job, 60)
	for i := range jobs {
		jobs[i] = probe.Job{Proxy: proxy, Target: tgt.Target}
	}
	p := probe.Prober{Limits: longLimits(), Thresholds: fastThresholds(), Concurrency: 4, Dial: tgt.dialer(tgt.address)}
	p.Batch(t.Context(), jobs, nil)
	mu.Lock()
	defer mu.Unlock()
	require.LessOrEqual(t, peak, 4)
	require.Positive(t, peak)
}

func TestBatch_AcceptsNoJobs(t *testing.T) {
	t.Parallel()
	require.Empty(t, new(probe.Prober).Batch(t.Context(), nil, nil))
}
