package web

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/api/page"
	"github.com/egressfleet/egressfleet/internal/fleet/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway"
)

// gatewayCounter returns a counter that a real gateway has registered.
func gatewayCounter(t *testing.T, all []prometheus.Collector, labels prometheus.Labels) prometheus.Counter {
	t.Helper()
	for _, c := range all {
		if vec, ok := c.(*prometheus.CounterVec); ok {
			if counter, err := vec.GetMetricWith(labels); err == nil {
				return counter
			}
		}
	}
	require.FailNow(t, "the gateway has no such counter", labels)
	return nil
}

type recordingRegistry struct {
	*prometheus.Registry
	all []prometheus.Collector
}

func (r *recordingRegistry) MustRegister(all ...prometheus.Collector) {
	r.all = append(r.all, all...)
	r.Registry.MustRegister(all...)
}

func TestTraffic_SumsGatewayCounters(t *testing.T) {
	t.Parallel()
	registry := &recordingRegistry{Registry: prometheus.NewRegistry()}
	logger := slog.New(slog.DiscardHandler)
	bans := feedback.New(nil, feedback.Options{Logger: logger, Clock: fleetview.SystemClock{}})
	settings := gateway.Settings{Limits: gateway.DefaultLimits()}
	gateway.New(gateway.Options{Bans: bans, Metrics: registry, Logger: logger, Settings: settings})
	for result, n := range map[string]float64{
		"ok": 1, "canceled": 2, "no_upstream": 4, "target_error": 8, "limited": 16, "challenged": 32,
	} {
		for _, protocol := range []string{"http", "socks5"} {
			gatewayCounter(t, registry.all, prometheus.Labels{"protocol": protocol, "result": result}).Add(n)
		}
	}
	gatewayCounter(t, registry.all, prometheus.Labels{"direction": "sent"}).Add(100)
	gatewayCounter(t, registry.all, prometheus.Labels{"direction": "received"}).Add(900)
	promauto.With(registry).NewCounter(prometheus.CounterOpts{
		Name: "other_total", ConstLabels: prometheus.Labels{"result": "ok"},
	}).Inc()
	got := NewTraffic(registry, fleetview.SystemClock{}).Samples()[0]
	require.Equal(t, page.TrafficSample{At: got.At, Requests: 62, Failed: 24, Refused: 32, Sent: 100, Received: 900}, got)
}

func TestTraffic_KeepsOneWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		traffic := NewTraffic(prometheus.NewRegistry(), fleetview.SystemClock{})
		go traffic.Run(t.Context())
		for _, c := range []struct{ wait, span time.Duration }{
			{time.Minute, time.Minute}, {9 * time.Minute, page.TrafficWindow}, {time.Hour, page.TrafficWindow},
		} {
			<-time.After(c.wait)
			synctest.Wait()
			samples := traffic.Samples()
			require.Len(t, samples, int(c.span/sampleInterval)+1)
			for i, s := range samples {
				require.Equal(t, c.span-time.Duration(i)*sampleInterval, time.Since(s.At))
			}
		}
	})
}
