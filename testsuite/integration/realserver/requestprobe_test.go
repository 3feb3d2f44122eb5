package realserver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflowservice/v1"

	healthact "github.com/egressfleet/egressfleet/activities/health"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/fleetadapter"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/health"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// newRequestProbeFixture uses the real adapter. It sees only the schedules whose IDs start with
// the proxy's name, so that pausing one affects no other test.
func newRequestProbeFixture(t *testing.T) *healthFixture {
	t.Helper()
	h := newHealthFixture(t)
	c := dialWithHook(t, "", nil, func(_ string, req any, call func() error) error {
		if describe, ok := req.(*workflowservice.DescribeScheduleRequest); ok {
			defer func(id string) { describe.ScheduleId = id }(describe.ScheduleId)
			describe.ScheduleId = h.name + describe.ScheduleId
		}
		return call()
	})
	h.hasProbeTarget, h.acts.Fleet = true, fleetadapter.Health{Client: fleet.New(c, "test")}
	return h
}

// requestProbe returns the report without waiting for the cooldown.
func (h *healthFixture) requestProbe() (report healthact.BatchReport) {
	h.t.Helper()
	require.NoError(h.t, h.RequestProbe(h.t.Context(), "default", h.name))
	id := health.ProbeWorkflowID("default", h.name)
	events := h.temporal.GetWorkflowHistory(h.t.Context(), id, "", true, enums.HISTORY_EVENT_FILTER_TYPE_ALL_EVENT)
	for {
		require.True(h.t, events.HasNext(), "the probe failed")
		ev, err := events.Next()
		require.NoError(h.t, err)
		if done := ev.GetActivityTaskCompletedEventAttributes(); done != nil {
			require.NoError(h.t, h.keys.DataConverter().FromPayloads(done.Result, &report))
			return report
		}
	}
}

func TestRequestProbe_UnlistsFailingProxy(t *testing.T) {
	h := newRequestProbeFixture(t)
	h.startProxy(v1.HealthCheck{ReplaceAfter: "1ms"})
	h.awaitHealth(v1.ReasonHealthy)
	h.denies.Store(true)
	require.Len(t, h.requestProbe().Changed, 1)
	h.awaitHealth(v1.ReasonRefused)
	_, listed := v1.EndpointOf(h.get())
	require.False(t, listed)

	run := h.temporal.GetWorkflow(t.Context(), health.ProbeWorkflowID("default", h.name), "")
	require.NoError(t, run.Get(t.Context(), nil))
	require.Len(t, h.requestProbe().Failing, 1, "a request after the cooldown probes again")
	require.Equal(t, v1.PhaseRunning, h.get().Status.Phase, "only a round replaces")
	h.deleteAndVerify()
}

func TestRequestProbe_RecreatesLostInstance(t *testing.T) {
	h := newRequestProbeFixture(t)
	h.startProxy(v1.HealthCheck{Disabled: true})
	h.backend.Lose(h.get().Status.ProviderID)
	require.Zero(t, h.requestProbe().Probed)
	require.Eventually(t, func() bool { return h.backend.Calls(providers.OpCreate) == 2 }, waitFor, tick)
	h.deleteAndVerify()
}

func TestRequestProbe_SharesOneRunAndIgnoresMissingProxy(t *testing.T) {
	h := newRequestProbeFixture(t)
	runs := map[string]bool{}
	for range 3 {
		require.NoError(t, h.RequestProbe(t.Context(), "default", h.name))
		runs[h.temporal.GetWorkflow(t.Context(), health.ProbeWorkflowID("default", h.name), "").GetRunID()] = true
	}
	require.Len(t, runs, 1)
	h.startWorker()
	require.Zero(t, h.requestProbe())
}

func TestRequestProbe_HonoursPausedSchedule(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		paused schedules.Schedule
		signal string // the only one expected
	}{{schedules.HealthRound(), proxy.SignalHint}, {schedules.DriftSweep(), proxy.SignalHealth}} {
		t.Run(tc.paused.ID, func(t *testing.T) {
			h := newRequestProbeFixture(t)
			s := schedules.Schedule{ID: h.name + tc.paused.ID, Workflow: "Unused", Every: 24 * time.Hour}
			require.NoError(t, h.EnsureSchedules(t.Context(), s))
			require.NoError(t, h.PauseSchedule(t.Context(), s.ID, "test"))
			h.startProxy(v1.HealthCheck{})
			h.awaitHealth(v1.ReasonHealthy)
			h.denies.Store(true)
			h.requestProbe()
			h.deleteAndVerify()
			var signals []string
			for _, ev := range h.history("").Events {
				name := ev.GetWorkflowExecutionSignaledEventAttributes().GetSignalName()
				if name != "" && name != proxy.SignalDelete {
					signals = append(signals, name)
				}
			}
			require.Equal(t, []string{tc.signal}, signals)
		})
	}
}
