// Package alerts tests the Prometheus rules, the Grafana dashboard and the alert runbooks. `make
// test-alerts` also runs promtool, and triggers every alert on a real fleet.
package alerts
