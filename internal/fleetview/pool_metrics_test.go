package fleetview

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

// listedFleet is a Source with fixed listings.
type listedFleet struct {
	Source
	proxies []v1.Proxy
	pools   []v1.Pool
	poolErr error
}

func (f listedFleet) Follow(context.Context) (Listing, error) {
	return NewListing(f.proxies, 1), nil
}

func (f listedFleet) ListPools(context.Context, string) ([]v1.Pool, error) { return f.pools, f.poolErr }

// poolGauges returns the Pool gauges, keyed by the end of their name and their label values.
func poolGauges(t *testing.T, f listedFleet) map[string]float64 {
	t.Helper()
	view := New(f, Options{Clock: SystemClock{}, Logger: slog.New(slog.DiscardHandler)})
	view.Refresh(t.Context())
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(view)
	families, err := registry.Gather()
	require.NoError(t, err)
	gauges := map[string]float64{}
	for _, family := range families {
		name, ok := strings.CutPrefix(family.GetName(), "egressfleet_pool_")
		if !ok {
			continue
		}
		for _, m := range family.GetMetric() {
			key := name
			for _, label := range m.GetLabel() {
				key += " " + label.GetValue()
			}
			gauges[strings.TrimSpace(key)] = m.GetGauge().GetValue()
		}
	}
	return gauges
}

func stalledPool(name string) v1.Pool {
	return v1.Pool{Metadata: v1.Metadata{Namespace: "a", Name: name}, Status: v1.PoolStatus{
		Phase: v1.PoolStalled, DesiredReplicas: 7, Replicas: 6, ReadyReplicas: 5, UpdatedReplicas: 4,
		DeletingReplicas: 3, StrandedReplicas: 1, DistinctExitIPs: 2,
		Conditions: []v1.Condition{
			{Type: v1.ConditionAvailable, Status: v1.ConditionFalse},
			{Type: v1.ConditionStalled, Status: v1.ConditionTrue, Reason: v1.ReasonQuotaExceeded},
			{Type: v1.ConditionMaxAgeExceeded, Status: v1.ConditionTrue, Reason: v1.ReasonRotationBehind},
		},
	}}
}

func runningMemberOf(pool string) v1.Proxy {
	p := *proxyInPhase(pool+"-abcdef", "gcp", v1.PhaseRunning, "")
	p.Metadata.Pool = pool
	return p
}

func TestPoolMetrics_ReportStatusAndMissingPools(t *testing.T) {
	t.Parallel()
	require.Equal(t, map[string]float64{
		"replicas a/shop desired": 7, "replicas a/shop current": 6, "replicas a/shop ready": 5,
		"replicas a/shop updated": 4, "replicas a/shop deleting": 3, "exit_ips a/shop": 2,
		"phase Stalled a/shop QuotaExceeded": 1, "unavailable a/shop": 1, "missing_members a/lost": 1,
		"replicas a/shop stranded": 1, "max_age_exceeded a/shop": 1,
	}, poolGauges(t, listedFleet{
		pools: []v1.Pool{stalledPool("shop")}, proxies: []v1.Proxy{runningMemberOf("lost"), runningMemberOf("shop")},
	}))
}

func TestPoolMetrics_DeletingPoolIsNotUnavailable(t *testing.T) {
	t.Parallel()
	p := stalledPool("shop")
	p.Status.Phase = v1.PoolDeleting
	require.Subset(t, poolGauges(t, listedFleet{pools: []v1.Pool{p}}), map[string]float64{"unavailable a/shop": 0})
}

func TestPoolMetrics_MaxAgeIsNotExceededWithoutConditionOrWhileDeleting(t *testing.T) {
	t.Parallel()
	onTime, deleting := stalledPool("on-time"), stalledPool("deleting")
	onTime.Status.Conditions, deleting.Status.Phase = nil, v1.PoolDeleting
	require.Subset(t, poolGauges(t, listedFleet{pools: []v1.Pool{onTime, deleting}}), map[string]float64{
		"max_age_exceeded a/on-time": 0, "max_age_exceeded a/deleting": 0, "replicas a/deleting stranded": 1,
	})
}

func TestPoolMetrics_MaxAgeIsNotExceededBecauseOfAnExtendedDrain(t *testing.T) {
	t.Parallel()
	p := stalledPool("shop")
	p.Status.Conditions = []v1.Condition{
		{Type: v1.ConditionMaxAgeExceeded, Status: v1.ConditionTrue, Reason: v1.ReasonWaitingForResponses},
	}
	require.Subset(t, poolGauges(t, listedFleet{pools: []v1.Pool{p}}), map[string]float64{"max_age_exceeded a/shop": 0})
}

func TestPoolMetrics_NoneMissingBeforePoolsLoad(t *testing.T) {
	t.Parallel()
	require.Empty(t, poolGauges(t,
		listedFleet{poolErr: fleeterr.ErrUnavailable, proxies: []v1.Proxy{runningMemberOf("a")}}))
}

func TestPoolMetrics_LimitPoolLabel(t *testing.T) {
	t.Parallel()
	var f listedFleet
	for i := range maxPoolLabels + 30 {
		f.pools = append(f.pools, stalledPool(fmt.Sprintf("p%03d", i)))
		f.proxies = append(f.proxies, runningMemberOf(fmt.Sprintf("lost%03d", i)))
	}
	gauges := poolGauges(t, f)
	require.Len(t, gauges, 11*(maxPoolLabels+1))
	require.Subset(t, gauges, map[string]float64{
		"phase Stalled (other) QuotaExceeded": 30, "replicas (other) ready": 150, "missing_members (other)": 30,
	})
}
