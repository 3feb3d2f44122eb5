package proxy

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/client"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// metricsRecorder is a metrics handler that records the workflow's durations.
type metricsRecorder struct {
	mu      sync.Mutex
	samples map[string][]time.Duration // by "metric provider"
}

func (*metricsRecorder) Counter(name string) client.MetricsCounter {
	return client.MetricsNopHandler.Counter(name)
}

func (*metricsRecorder) Gauge(name string) client.MetricsGauge {
	return client.MetricsNopHandler.Gauge(name)
}

func (t *metricsRecorder) WithTags(tags map[string]string) client.MetricsHandler {
	return taggedRecorder{t, tags[LabelProvider]}
}

func (t *metricsRecorder) Timer(name string) client.MetricsTimer {
	return taggedRecorder{t, ""}.Timer(name)
}

type taggedRecorder struct {
	*metricsRecorder
	provider string
}

func (t taggedRecorder) Timer(name string) client.MetricsTimer {
	if name != TimeToRunning && name != TimeToGone {
		return client.MetricsNopHandler.Timer(name)
	}
	return recordingTimer{t, name}
}

type recordingTimer struct {
	taggedRecorder
	name string
}

func (t recordingTimer) Record(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.samples == nil {
		t.samples = map[string][]time.Duration{}
	}
	key := t.name + " " + t.provider
	t.samples[key] = append(t.samples[key], d.Round(time.Second))
}

func (t *metricsRecorder) all() map[string][]time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.samples
}

const toRunning, toGone = TimeToRunning + " fake", TimeToGone + " fake"

func TestMetrics_TimeToRunningAndGone(t *testing.T) {
	f := newFixture(t, fake.WithProvisioning())
	f.at(time.Minute, func() { f.backend.Finish(f.backend.Instances()[0].ID) })
	f.at(time.Hour, func() {
		unlock := f.backend.Lock(f.backend.Instances()[0].ID)
		f.RegisterDelayedCallback(unlock, 10*time.Minute)
		f.update(UpdateDelete, "delete", ReasonInput{})
	})
	f.runToEnd()
	samples := f.metrics.all()
	require.Len(t, samples, 2)
	require.Len(t, samples[toRunning], 1)
	require.InDelta(t, time.Minute, samples[toRunning][0], float64(20*time.Second))
	require.Len(t, samples[toGone], 1)
	require.InDelta(t, 10*time.Minute, samples[toGone][0], float64(2*time.Minute))
}

func TestMetrics_ReplacementIsMeasuredSeparately(t *testing.T) {
	f := newFixture(t)
	f.at(time.Hour, func() { f.update(UpdateReplace, "again", ReasonInput{}) })
	f.deleteAt(2 * time.Hour)
	f.runToEnd()
	samples := f.metrics.all()[toRunning]
	require.Len(t, samples, 2, "one sample per instance")
	require.Less(t, samples[1], time.Minute)
}

func TestMetrics_NoTimeToGoneWithoutDeletion(t *testing.T) {
	t.Run("never created", func(t *testing.T) {
		f := newFixture(t)
		f.configured = false
		f.deleteAt(time.Hour)
		f.runToEnd()
		require.Empty(t, f.metrics.all())
	})
	t.Run("left behind", func(t *testing.T) {
		f := newFixture(t)
		f.at(time.Hour, func() {
			f.backend.Break(providers.ErrTransient)
			f.update(UpdateDelete, "delete", DeleteInput{SkipCleanup: true, Reason: "the zone is gone"})
		})
		f.ExecuteWorkflow(WorkflowType, Input{Spec: f.spec})
		require.NoError(t, f.GetWorkflowError())
		require.NotContains(t, f.metrics.all(), toGone)
	})
}

func TestState_TrackProvisioning(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	before := now.Add(-time.Minute)
	for name, tt := range map[string]struct {
		wanted   time.Time
		from, to v1.Phase
		want     time.Time
		elapsed  time.Duration
	}{
		"first instance runs":     {before, v1.PhaseProvisioning, v1.PhaseRunning, time.Time{}, time.Minute},
		"still provisioning":      {before, v1.PhasePending, v1.PhaseProvisioning, before, 0},
		"still running":           {time.Time{}, v1.PhaseRunning, v1.PhaseRunning, time.Time{}, 0},
		"lost":                    {time.Time{}, v1.PhaseRunning, v1.PhaseProvisioning, now, 0},
		"replaced":                {time.Time{}, v1.PhaseRunning, v1.PhaseReplacing, now, 0},
		"blocked while running":   {time.Time{}, v1.PhaseRunning, v1.PhaseBlocked, time.Time{}, 0},
		"unblocked while running": {time.Time{}, v1.PhaseBlocked, v1.PhaseRunning, time.Time{}, 0},
		"replaced while blocked":  {time.Time{}, v1.PhaseBlocked, v1.PhaseReplacing, now, 0},
		"unblocked while waiting": {before, v1.PhaseBlocked, v1.PhaseProvisioning, before, 0},
		"adopted":                 {time.Time{}, v1.PhasePending, v1.PhaseRunning, time.Time{}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := State{NotRunningSince: tt.wanted}
			elapsed, ok := s.trackProvisioning(now, tt.from, tt.to)
			require.Equal(t, tt.elapsed, elapsed*time.Duration(map[bool]int{true: 1}[ok]))
			require.Equal(t, tt.elapsed > 0, ok)
			require.Equal(t, tt.want, s.NotRunningSince)
		})
	}
}
