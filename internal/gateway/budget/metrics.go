package budget

import (
	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var (
	limitMetric = newDesc("limit_bytes", "Bytes that a budget allows in each period.")
	usedMetric  = newDesc("used_bytes", "Bytes of a budget that all known gateways have used in this period.")
	stateMetric = newDesc("state", "1 for the state that a budget is in, and 0 for the others.", "state")
	errorMetric = newDesc("error", "1 while a budget's usage cannot be read or saved, or its name matches nothing.")
)

func newDesc(name, help string, moreLabels ...string) *prometheus.Desc {
	labels := append([]string{"provider", "token", "per"}, moreLabels...)
	return prometheus.NewDesc("egressfleet_gateway_budget_"+name, help, labels, nil)
}

// collector has series only for the budgets that are set now.
type collector struct{ ledger *Ledger }

func (collector) Describe(out chan<- *prometheus.Desc) {
	out <- limitMetric
	out <- usedMetric
	out <- stateMetric
	out <- errorMetric
}

func (c collector) Collect(out chan<- prometheus.Metric) {
	for _, b := range c.ledger.Report() {
		gauge := func(desc *prometheus.Desc, value float64, moreLabels ...string) {
			labels := append([]string{b.Provider, b.Token, b.Per}, moreLabels...)
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
		}
		gauge(limitMetric, float64(b.Bytes))
		gauge(usedMetric, float64(b.UsedBytes))
		gauge(errorMetric, oneIf(b.Error != ""))
		for _, state := range []v1.BudgetState{v1.BudgetOK, v1.BudgetWarning, v1.BudgetSpent, v1.BudgetUnknown} {
			gauge(stateMetric, oneIf(b.State == state), string(state))
		}
	}
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
