package cost

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

// The naive workflow has no schedule, memo or version marker, so both counts must agree.
func TestMeter_HistoryAgreesWithServerMetric(t *testing.T) {
	t.Parallel()
	port, err := ports.Take()
	require.NoError(t, err)
	f, err := livefleet.StartServer(t.Context(), "--metrics-port", strconv.Itoa(port))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	m := &meter{temporal: f.Temporal, port: port, closedRuns: map[string]counts{}}
	w := naiveWorker(f.Temporal)
	require.NoError(t, w.Start())
	t.Cleanup(w.Stop)
	const workflows, actions = 2, 1 + 2*(1+2) // the start, plus a timer and an activity per Get and probe
	got, err := runNaive(t.Context(), f.Temporal, m, workflows, 1)
	require.NoError(t, err)
	require.InDelta(t, workflows*actions, got.Actions, 0)
	require.InDelta(t, workflows*actions, got.Counter, 0)
	require.Greater(t, got.Events, 2*got.Actions)
	require.Positive(t, got.Transitions)
}
