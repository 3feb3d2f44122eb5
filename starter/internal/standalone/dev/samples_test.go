package dev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

// fakeServer acts as both the API and a forward proxy. Its counters set how many polls report a
// pending sample and how many proxied requests fail.
type fakeServer struct {
	pending, broken atomic.Int32
	unlisted        atomic.Int32 // discovery responses that omit the sample
	through         atomic.Int32
	onBroken        func()
	failure         *v1.Condition // while pending
	phase           v1.Phase      // while pending; empty: Provisioning
	next            time.Time     // NextAttemptAt while pending
	addr            *net.TCPAddr
	pools           chan v1.PoolStatus // returned in turn, before the Pool is ready without members
}

func (s *fakeServer) nextPool() v1.Pool {
	p := v1.Pool{Metadata: v1.Metadata{Namespace: "default", Name: "sample"}, Status: readyPool(0)}
	select {
	case p.Status = <-s.pools:
	default:
	}
	return p
}

func readyPool(members int) v1.PoolStatus {
	return v1.PoolStatus{Phase: v1.PoolReady, DesiredReplicas: members, ReadyReplicas: members, Conditions: []v1.Condition{
		{Type: v1.ConditionAvailable, Status: v1.ConditionTrue}, {Type: v1.ConditionProgressing, Reason: v1.ReasonComplete},
	}}
}

func (s *fakeServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.IsAbs(): // proxy request
		if s.broken.Add(-1) >= 0 {
			http.Error(w, "not yet", http.StatusBadGateway)
			if s.onBroken != nil {
				s.onBroken()
			}
			return
		}
		s.through.Add(1)
	case strings.HasPrefix(r.URL.Path, "/v1/namespaces/default/proxies/sample-"):
		p := v1.Proxy{Metadata: v1.Metadata{Namespace: "default", Name: r.URL.Path[len("/v1/namespaces/default/proxies/"):]}}
		p.Status.Phase, p.Status.IP, p.Spec.Port = v1.PhaseProvisioning, s.addr.IP.String(), s.addr.Port
		if s.pending.Add(-1) < 0 {
			p.Status.Phase = v1.PhaseRunning
		} else if s.failure != nil {
			p.Status.Phase, p.Status.NextAttemptAt = s.phase, s.next
			p.Status.Conditions = []v1.Condition{*s.failure}
		}
		_ = json.NewEncoder(w).Encode(p)
	case r.URL.Path == "/v1/namespaces/default/pools/sample":
		_ = json.NewEncoder(w).Encode(s.nextPool())
	case r.URL.Path == "/v1/discovery" && r.URL.RawQuery == "":
		_ = json.NewEncoder(w).Encode(v1.Discovery{Proxies: []v1.Endpoint{
			{Namespace: "default", Name: "sample-a"}, {Namespace: "default", Name: "sample-x1", Pool: "sample"},
		}})
	case r.URL.Path == "/v1/discovery":
		if s.unlisted.Add(-1) < 0 {
			_, _ = fmt.Fprintln(w, "http://"+s.addr.String())
		}
	default:
		http.NotFound(w, r)
	}
}

func newTestRunner(t *testing.T, s *fakeServer, out *strings.Builder) *runner {
	t.Helper()
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.addr = server.Listener.Addr().(*net.TCPAddr)
	entries, err := backend{}.samples()
	require.NoError(t, err)
	return &runner{
		applied: entries, out: out,
		settings: Settings{Ports: settings.Ports{API: settings.Port{Number: s.addr.Port}}, dir: "/d"},
	}
}

func TestWaitSamples_RequiresTrafficAndDiscovery(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	s := &fakeServer{}
	s.pending.Store(2)
	s.broken.Store(1)
	s.unlisted.Store(1)
	r := newTestRunner(t, s, &out)
	require.NoError(t, r.waitSamples(t.Context()))
	require.GreaterOrEqual(t, s.through.Load(), int32(3), "one retry, because discovery omitted the sample at first")
	addr := "127.0.0.1:" + strconv.Itoa(s.addr.Port)
	require.Equal(t, "  default/sample-a: Provisioning at "+addr+"\n  default/sample-a: Running at "+addr+
		"\n  default/sample-b: Running at "+addr+"\n", strings.Split(out.String(), "  pool")[0])

	require.NoError(t, r.printBanner(t.Context()))
	require.Contains(t, out.String(), "-x http://"+addr+" http://"+addr+"/healthz\n")
	require.True(t, strings.HasSuffix(out.String(), "\negressfleet is ready\n"))
}

func TestWaitPool_RequiresEveryReadyMemberToCarryTraffic(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	s := &fakeServer{pools: make(chan v1.PoolStatus, 3)}
	s.pools <- v1.PoolStatus{Phase: v1.PoolProgressing, DesiredReplicas: 2}
	s.pools <- readyPool(2) // discovery lists only one
	s.pools <- readyPool(1)
	require.NoError(t, newTestRunner(t, s, &out).waitPool(t.Context(), v1.Metadata{Namespace: "default", Name: "sample"}))
	require.Equal(t, "  pool default/sample: Progressing, 0 of 2 ready\n  pool default/sample: Ready, 2 of 2 ready\n"+
		"  pool default/sample: Ready, 1 of 1 ready\n", out.String())
	require.Equal(t, int32(2), s.through.Load())
}

func TestWaitPool_ReportsStallAndContinues(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	s := &fakeServer{pools: make(chan v1.PoolStatus, 1)}
	s.pools <- v1.PoolStatus{Phase: v1.PoolStalled, DesiredReplicas: 2, Conditions: []v1.Condition{
		{Type: v1.ConditionStalled, Reason: v1.ReasonQuotaExceeded, Message: "port 3127 is taken"},
	}}
	require.NoError(t, newTestRunner(t, s, &out).waitPool(t.Context(), v1.Metadata{Namespace: "default", Name: "sample"}))
	require.Equal(t, "  pool default/sample: Stalled, 0 of 2 ready (QuotaExceeded: port 3127 is taken)\n", out.String())
}

func TestWaitSamples_ReturnsLastErrorOnCancel(t *testing.T) {
	t.Parallel()
	cause := errors.New("the worker is gone")
	ctx, cancel := context.WithCancelCause(t.Context())
	s := &fakeServer{onBroken: func() { cancel(cause) }}
	s.broken.Store(1 << 20)
	r := newTestRunner(t, s, &strings.Builder{})
	err := r.waitSamples(ctx)
	require.ErrorIs(t, err, cause)
	require.ErrorContains(t, err, "default/sample-a")
}

func TestWaitSamples_StopsOnPermanentFailure(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		reason string
		phase  v1.Phase
	}{
		"quota exceeded":    {v1.ReasonQuotaExceeded, v1.PhasePending},
		"permanent error":   {v1.ReasonPermanentError, v1.PhaseBlocked},
		"blocked otherwise": {v1.ReasonCreateFailed, v1.PhaseBlocked},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &fakeServer{phase: c.phase, failure: failedCondition(c.reason, "port 3128 is taken")}
			s.next = time.Now().Add(time.Hour)
			s.pending.Store(1 << 20)
			var out strings.Builder
			err := newTestRunner(t, s, &out).waitSamples(t.Context())
			require.ErrorContains(t, err, "default/sample-a: "+string(c.phase)+" ("+c.reason+")")
			require.ErrorContains(t, err, "port 3128 is taken")
			require.ErrorContains(t, err, "start again")
			require.Equal(t, int32(1<<20-1), s.pending.Load(), "must poll only once")
		})
	}
}

func TestWaitSamples_PrintsRetryableErrors(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]*fakeServer{
		"transient": {phase: v1.PhaseProvisioning, failure: failedCondition(v1.ReasonTransientError, "the disk\nis slow")},
		"retry just requested": {
			phase: v1.PhaseBlocked, failure: failedCondition(v1.ReasonPermanentError, "the disk is slow"),
		},
		"an attempt that is due": {
			phase: v1.PhasePending, failure: failedCondition(v1.ReasonQuotaExceeded, "the disk is slow"),
			next: time.Now().Add(-time.Second),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.pending.Store(1)
			var out strings.Builder
			require.NoError(t, newTestRunner(t, c, &out).waitSamples(t.Context()))
			require.Contains(t, out.String(), ": the disk is slow\n")
		})
	}
}

func failedCondition(reason, message string) *v1.Condition {
	return &v1.Condition{Type: v1.ConditionProvisioned, Status: v1.ConditionFalse, Reason: reason, Message: message}
}

func TestSamples_UseDistinctPorts(t *testing.T) {
	t.Parallel()
	entries, err := Settings{}.samples()
	require.NoError(t, err)
	got, _ := manifest.Split(entries)
	require.Len(t, got, 2)
	require.Equal(t, v1.Metadata{
		Namespace: "default", Name: "sample-a", Labels: map[string]string{"team": "samples"},
	}, got[0].Metadata)
	require.Equal(t, "sample-b", got[1].Metadata.Name)
	require.Equal(t, v1.ProxySpec{Provider: "local", Port: 3128}, got[0].Spec)
	require.Equal(t, v1.ProxySpec{Provider: "local", Port: 3129}, got[1].Spec)

	file, err := os.ReadFile("../../../../docs/samples/proxies.yaml")
	require.NoError(t, err)
	require.Equal(t, string(file), string(samples.Proxies))
}
