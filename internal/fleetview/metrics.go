package fleetview

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// maxProviderLabels bounds the cardinality of the provider label, because a spec may name any
// provider. Those that sort after the limit are counted as otherProviders.
const maxProviderLabels = 50

// otherProviders is not a valid provider name.
const otherProviders = "(other)"

type phaseLabels struct{ phase, provider, reason string }

func countByPhase(proxies []*v1.Proxy) map[phaseLabels]int {
	label := providerLabeler(proxies)
	counts := map[phaseLabels]int{}
	for _, p := range proxies {
		counts[phaseLabels{phase: string(p.Status.Phase), provider: label(p), reason: reasonOf(*p)}]++
	}
	return counts
}

type failureLabels struct{ provider, reason string }

func countByFailure(proxies []*v1.Proxy) map[failureLabels]int {
	label := providerLabeler(proxies)
	counts := map[failureLabels]int{}
	for _, p := range proxies {
		if f := p.Status.Failure; f != nil {
			counts[failureLabels{provider: label(p), reason: f.Reason}]++
		}
	}
	return counts
}

// providerLabeler returns a function that maps a proxy to its provider label.
func providerLabeler(proxies []*v1.Proxy) func(*v1.Proxy) string {
	names := map[string]bool{}
	for _, p := range proxies {
		names[p.Spec.Provider] = true
	}
	sorted := slices.Sorted(maps.Keys(names))
	sorted = sorted[:min(len(sorted), maxProviderLabels)]
	return func(p *v1.Proxy) string {
		if _, found := slices.BinarySearch(sorted, p.Spec.Provider); !found {
			return otherProviders
		}
		return p.Spec.Provider
	}
}

// reasonOf returns the reason for a proxy's phase, or the phase if it has no condition yet.
func reasonOf(p v1.Proxy) string {
	conditionType := v1.ConditionProvisioned
	if p.Status.Phase == v1.PhaseDeleting {
		conditionType = v1.ConditionDeleting
	}
	for _, c := range p.Status.Conditions {
		if c.Type == conditionType {
			return c.Reason
		}
	}
	return string(p.Status.Phase)
}

// countByProvider counts the matching proxies. A provider without a match gets 0.
func countByProvider(proxies []*v1.Proxy, match func(v1.Proxy) bool) map[string]int {
	label := providerLabeler(proxies)
	counts := map[string]int{}
	for _, p := range proxies {
		provider := label(p)
		counts[provider] += 0
		if match(*p) {
			counts[provider]++
		}
	}
	return counts
}

// stuckAt matches proxies that have exceeded their delete deadline, which starts after any drain.
func stuckAt(now time.Time) func(v1.Proxy) bool {
	return func(p v1.Proxy) bool {
		since := cmp.Or(p.Status.DrainUntil, p.Status.Since)
		return p.Status.Phase == v1.PhaseDeleting && now.Sub(since) > p.Spec.Deadlines.Delete.Or(v1.DefaultDelete)
	}
}

func isOpenProxy(p v1.Proxy) bool {
	c, _ := p.Status.Condition(v1.ConditionOpenProxy)
	return c.Status == v1.ConditionTrue
}

// firstExpiry returns when the first certificate of a serving proxy expires, by provider.
func firstExpiry(proxies []*v1.Proxy) map[string]time.Time {
	label := providerLabeler(proxies)
	first := map[string]time.Time{}
	for _, p := range proxies {
		expiry := p.Status.Certificate.NotAfter
		if expiry.IsZero() || !p.Status.Serving() {
			continue
		}
		if earlier, ok := first[label(p)]; !ok || expiry.Before(earlier) {
			first[label(p)] = expiry
		}
	}
	return first
}

var (
	expiryDesc = prometheus.NewDesc("egressfleet_proxies_certificate_expiry_timestamp_seconds",
		"When the first certificate of a running proxy with spec.tls expires, by provider.",
		[]string{"provider"}, nil)
	stuckDesc = prometheus.NewDesc("egressfleet_proxies_stuck_deleting",
		"Proxies that have been in phase Deleting for longer than their deadline, by provider.",
		[]string{"provider"}, nil)
	openDesc = prometheus.NewDesc("egressfleet_proxies_open",
		"Proxies that accept unauthorised clients (condition OpenProxy), by provider.",
		[]string{"provider"}, nil)
	proxiesDesc = prometheus.NewDesc("egressfleet_proxies",
		"Proxies by phase, provider and the reason of their Provisioned or Deleting condition.",
		[]string{"phase", "provider", "reason"}, nil)
	failingDesc = prometheus.NewDesc("egressfleet_proxies_failing",
		"Proxies by the reason of their status.failure, which lasts through retries and includes errors that came late.",
		[]string{"provider", "reason"}, nil)
	ageDesc = prometheus.NewDesc("egressfleet_discovery_snapshot_age_seconds",
		"Age of the list that discovery serves; +Inf until it has loaded.", nil, nil)
)

// Describe implements prometheus.Collector.
func (v *View) Describe(out chan<- *prometheus.Desc) {
	out <- proxiesDesc
	out <- failingDesc
	out <- ageDesc
	out <- stuckDesc
	out <- openDesc
	out <- expiryDesc
	describePools(out)
}

// Collect implements prometheus.Collector. It does not call Temporal.
func (v *View) Collect(out chan<- prometheus.Metric) {
	state, ok := v.Current()
	if !ok {
		out <- prometheus.MustNewConstMetric(ageDesc, prometheus.GaugeValue, math.Inf(1))
		return
	}
	out <- prometheus.MustNewConstMetric(ageDesc, prometheus.GaugeValue, state.Age.Seconds())
	for key, n := range countByPhase(state.Proxies) {
		out <- prometheus.MustNewConstMetric(proxiesDesc, prometheus.GaugeValue, float64(n),
			key.phase, key.provider, key.reason)
	}
	for key, n := range countByFailure(state.Proxies) {
		out <- prometheus.MustNewConstMetric(failingDesc, prometheus.GaugeValue, float64(n), key.provider, key.reason)
	}
	gauges := map[*prometheus.Desc]func(v1.Proxy) bool{stuckDesc: stuckAt(v.clock.Now()), openDesc: isOpenProxy}
	for desc, match := range gauges {
		for provider, n := range countByProvider(state.Proxies, match) {
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(n), provider)
		}
	}
	for provider, expiry := range firstExpiry(state.Proxies) {
		out <- prometheus.MustNewConstMetric(expiryDesc, prometheus.GaugeValue, float64(expiry.Unix()), provider)
	}
	v.collectPools(out, state.Proxies)
}
