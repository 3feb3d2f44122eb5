package fleetview

import (
	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	// maxPoolLabels bounds the cardinality of the pool label. Pools after the limit are summed
	// as otherPools, so they still trigger alerts.
	maxPoolLabels = 200
	otherPools    = "(other)"
)

// The pool label includes the namespace, because Prometheus on Kubernetes gives every target a
// label named namespace.
var (
	poolReplicasDesc = prometheus.NewDesc("egressfleet_pool_replicas",
		"A Pool's desired count, and its members by state. A member can be in several, such as deleting and stranded.",
		[]string{"pool", "state"}, nil)
	poolExitsDesc = prometheus.NewDesc("egressfleet_pool_exit_ips",
		"Distinct exit IPs of a Pool's ready members.", []string{"pool"}, nil)
	poolPhaseDesc = prometheus.NewDesc("egressfleet_pool_phase",
		"1 for a Pool's current phase. The reason is empty unless the Pool is stalled.",
		[]string{"pool", "phase", "reason"}, nil)
	poolUnavailableDesc = prometheus.NewDesc("egressfleet_pool_unavailable",
		"1 while a Pool has too few ready members (condition Available is false).", []string{"pool"}, nil)
	poolMaxAgeDesc = prometheus.NewDesc("egressfleet_pool_max_age_exceeded",
		"1 while members of a Pool are well past rotation.maxAge (reason RotationBehind).", []string{"pool"}, nil)
	poolMissingDesc = prometheus.NewDesc("egressfleet_pool_missing_members",
		"Members of a Pool that has no workflow.", []string{"pool"}, nil)
)

func describePools(out chan<- *prometheus.Desc) {
	out <- poolReplicasDesc
	out <- poolExitsDesc
	out <- poolPhaseDesc
	out <- poolUnavailableDesc
	out <- poolMaxAgeDesc
	out <- poolMissingDesc
}

// collectPools exports nothing until the Pools have loaded, because all would look missing.
func (v *View) collectPools(out chan<- prometheus.Metric, proxies []*v1.Proxy) {
	pools, ok := v.Pools()
	if !ok {
		return
	}
	sums := poolSums{}
	for i, p := range pools {
		sums.addPool(poolLabel(i, p.Metadata.Namespace, p.Metadata.Name), p.Status)
	}
	for i, m := range MissingPools(pools, proxies) {
		sums.add(poolMissingDesc, m.Members, poolLabel(i, m.Namespace, m.Name))
	}
	for s, n := range sums {
		out <- prometheus.MustNewConstMetric(s.desc, prometheus.GaugeValue, float64(n), s.labels[:s.labelCount]...)
	}
}

func poolLabel(index int, namespace, name string) string {
	if index >= maxPoolLabels {
		return otherPools
	}
	return namespace + "/" + name
}

type poolSeries struct {
	desc       *prometheus.Desc
	labels     [3]string
	labelCount int
}

// poolSums adds up the values of Pools that share a label.
type poolSums map[poolSeries]int

func (s poolSums) add(desc *prometheus.Desc, n int, labels ...string) {
	series := poolSeries{desc: desc}
	series.labelCount = copy(series.labels[:], labels)
	s[series] += n
}

func (s poolSums) addPool(pool string, status v1.PoolStatus) {
	s.add(poolReplicasDesc, status.DesiredReplicas, pool, "desired")
	s.add(poolReplicasDesc, status.Replicas, pool, "current")
	s.add(poolReplicasDesc, status.ReadyReplicas, pool, "ready")
	s.add(poolReplicasDesc, status.UpdatedReplicas, pool, "updated")
	s.add(poolReplicasDesc, status.DeletingReplicas, pool, "deleting")
	s.add(poolReplicasDesc, status.StrandedReplicas, pool, "stranded")
	s.add(poolExitsDesc, status.DistinctExitIPs, pool)
	stalled, _ := status.Condition(v1.ConditionStalled)
	s.add(poolPhaseDesc, 1, pool, string(status.Phase), stalled.Reason)
	s.add(poolUnavailableDesc, conditionGauge(status, v1.ConditionAvailable, v1.ConditionFalse), pool)
	behind := conditionGauge(status, v1.ConditionMaxAgeExceeded, v1.ConditionTrue)
	if c, _ := status.Condition(v1.ConditionMaxAgeExceeded); c.Reason == v1.ReasonWaitingForResponses {
		behind = 0
	}
	s.add(poolMaxAgeDesc, behind, pool)
}

// conditionGauge returns 1 if a condition has the given status, unless the Pool is being deleted.
func conditionGauge(status v1.PoolStatus, kind string, want v1.ConditionStatus) int {
	if c, _ := status.Condition(kind); c.Status == want && status.Phase != v1.PoolDeleting {
		return 1
	}
	return 0
}
