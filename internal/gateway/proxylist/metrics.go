package proxylist

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	entriesDesc = prometheus.NewDesc("egressfleet_gateway_list_entries",
		"Entries of the upstream list in use.", nil, nil)
	skippedDesc = prometheus.NewDesc("egressfleet_gateway_list_skipped_lines",
		"Invalid lines in the upstream list in use.", nil, nil)
	ageDesc = prometheus.NewDesc("egressfleet_gateway_list_age_seconds",
		"Time since the upstream list was last read and valid.", nil, nil)
	errorDesc = prometheus.NewDesc("egressfleet_gateway_list_error",
		"1 while the upstream list cannot be loaded and the previous list is in use.", nil, nil)
)

// Describe implements prometheus.Collector.
func (f *File) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(f, ch) }

// Collect implements prometheus.Collector.
func (f *File) Collect(ch chan<- prometheus.Metric) {
	s := f.state.Load()
	failed := 0.0
	if s.failure != "" {
		failed = 1
	}
	ch <- prometheus.MustNewConstMetric(entriesDesc, prometheus.GaugeValue, float64(len(s.entries)))
	ch <- prometheus.MustNewConstMetric(skippedDesc, prometheus.GaugeValue, float64(s.skipped))
	ch <- prometheus.MustNewConstMetric(ageDesc, prometheus.GaugeValue, time.Since(s.validAt).Seconds())
	ch <- prometheus.MustNewConstMetric(errorDesc, prometheus.GaugeValue, failed)
}
