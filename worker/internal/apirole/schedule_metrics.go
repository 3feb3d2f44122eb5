package apirole

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	schedulePollInterval = 15 * time.Second
	schedulePollTimeout  = 10 * time.Second
)

// ScheduleMetrics exports the schedules' state as recorded by Temporal. It runs in the api role,
// so the metrics are available even when no worker is running.
type ScheduleMetrics struct {
	known []schedules.Schedule
	state func(ctx context.Context, schedule string) (schedules.State, error)
	log   *slog.Logger

	mu     sync.Mutex
	cached map[string]schedules.State // by schedule ID
	// readableSince is when Temporal began to answer for a schedule without a break, by its ID.
	readableSince map[string]time.Time
	stuck         map[string]bool // by schedule ID; see schedules.IsStuck
}

var (
	lastSuccessDesc = prometheus.NewDesc("egressfleet_schedule_last_success_timestamp_seconds",
		"Unix time of a schedule's last successful run, "+
			"or of its creation if none is retained.",
		[]string{"schedule"}, nil)
	intervalDesc = prometheus.NewDesc("egressfleet_schedule_interval_seconds",
		"Interval between a schedule's runs.", []string{"schedule"}, nil)
	pausedDesc = prometheus.NewDesc("egressfleet_schedule_paused",
		"1 if the schedule is paused.", []string{"schedule"}, nil)
)

// NewScheduleMetrics returns a collector for all known schedules.
func NewScheduleMetrics(
	state func(context.Context, string) (schedules.State, error), log *slog.Logger,
) *ScheduleMetrics {
	known := []schedules.Schedule{
		schedules.OrphanGC(), schedules.DriftSweep(), schedules.ProviderCheck(), schedules.HealthRound(),
		schedules.OpenProxyCheck(),
	}
	return &ScheduleMetrics{
		known: known, state: state, log: log, cached: map[string]schedules.State{}, readableSince: map[string]time.Time{},
		stuck: map[string]bool{},
	}
}

// run polls immediately and then periodically until ctx is done.
func (m *ScheduleMetrics) run(ctx context.Context) error {
	ticks := time.NewTicker(schedulePollInterval)
	defer ticks.Stop()
	for {
		m.poll(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-ticks.C:
		}
	}
}

// poll refreshes the cache. It reads the schedules concurrently: in sequence, a slow server would use up
// the timeout before the last ones, whose alerts would then fire although they run.
func (m *ScheduleMetrics) poll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, schedulePollTimeout)
	defer cancel()
	var reads sync.WaitGroup
	for _, s := range m.known {
		reads.Go(func() { m.refresh(ctx, s) })
	}
	reads.Wait()
}

// refresh reads one schedule. On error it keeps the previous state, so the last success keeps ageing.
func (m *ScheduleMetrics) refresh(ctx context.Context, s schedules.Schedule) {
	state, err := m.state(ctx, s.ID)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.readableSince[s.ID].IsZero() {
		m.readableSince[s.ID] = time.Now()
	}
	m.stuck[s.ID] = schedules.IsStuck(err)
	switch {
	case err == nil:
		m.cached[s.ID] = state
	case errors.Is(err, fleet.ErrNoSchedule):
		m.recordMissing(s)
	default:
		delete(m.readableSince, s.ID)
		m.log.Debug("cannot read schedule state", slog.String("schedule", s.ID), slog.String("error", err.Error()))
	}
}

// recordMissing keeps the series of a schedule that every installation needs, so that its last success
// ages and EgressfleetScheduleNotRun fires. One that was never seen ages from now, with its default
// interval. Only an outside prober creates the open-proxy check, so its absence is no fault. The
// caller holds m.mu.
func (m *ScheduleMetrics) recordMissing(s schedules.Schedule) {
	if s.ID == schedules.OpenProxyCheck().ID {
		delete(m.cached, s.ID)
	} else if _, seen := m.cached[s.ID]; !seen {
		m.cached[s.ID] = schedules.State{Every: s.Every, Made: time.Now()}
	}
}

// summaries returns the schedules for the status. Time in which the fleet was stopped, or Temporal was down, does not
// count against them: it would be reported for minutes after all is well again.
func (m *ScheduleMetrics) summaries() (all []status.Schedule) {
	commands := map[string]string{
		schedules.OrphanGC().ID: "gc", schedules.DriftSweep().ID: "drift", schedules.ProviderCheck().ID: "check",
		schedules.HealthRound().ID: "health", schedules.OpenProxyCheck().ID: "open",
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.known {
		if m.stuck[s.ID] {
			all = append(all, status.Schedule{ID: s.ID, Job: s.Summary, Stuck: true})
			continue
		}
		state, exists := m.cached[s.ID]
		readableSince, readable := m.readableSince[s.ID]
		if !exists || !readable {
			continue
		}
		all = append(all, status.Schedule{
			ID: s.ID, Command: commands[s.ID], Job: s.Summary, Every: state.Every, Paused: state.Paused,
			Idle: min(time.Since(state.LastSuccess), time.Since(readableSince)),
		})
	}
	return all
}

// Describe implements prometheus.Collector.
func (m *ScheduleMetrics) Describe(out chan<- *prometheus.Desc) {
	out <- lastSuccessDesc
	out <- intervalDesc
	out <- pausedDesc
}

// Collect implements prometheus.Collector from the cache, without calling Temporal.
func (m *ScheduleMetrics) Collect(out chan<- prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, s := range m.cached {
		emit := func(desc *prometheus.Desc, value float64) {
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, id)
		}
		emit(lastSuccessDesc, unixSeconds(cmp.Or(s.LastSuccess, s.Made)))
		emit(intervalDesc, s.Every.Seconds())
		emit(pausedDesc, map[bool]float64{true: 1}[s.Paused])
	}
}

func unixSeconds(at time.Time) float64 { return float64(at.UnixMilli()) / 1000 }

// Problems implements problems.Source.
func (m *ScheduleMetrics) Problems() []v1.FleetProblem { return status.Schedules(m.summaries()) }
