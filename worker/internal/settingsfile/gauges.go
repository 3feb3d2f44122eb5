package settingsfile

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Gauges are the metrics of the settings file.
type Gauges struct{ invalid, needsRestart prometheus.Gauge }

// NewGauges registers them.
func NewGauges(r prometheus.Registerer) Gauges {
	factory := promauto.With(r)
	return Gauges{
		invalid: factory.NewGauge(prometheus.GaugeOpts{
			Name: "egressfleet_settings_reload_failed",
			Help: "1 while the settings file is invalid, and the previous settings remain in force.",
		}),
		needsRestart: factory.NewGauge(prometheus.GaugeOpts{
			Name: "egressfleet_settings_restart_needed",
			Help: "Settings whose edits apply only after a restart.",
		}),
	}
}
