package realserver

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	maxEventsPerDay = 50
	// A run is at most seven days old.
	daysPerRun = 7
	// changesPerDay assumes that a proxy fails and recovers twice a day.
	changesPerDay = 4
)

// growth is the number of history events per watch lease, health change and new run.
type growth struct{ lease, change, run int }

// perDay extrapolates to 24 hours. Polls write no events.
func (g growth) perDay(leases, changes int) int {
	return leases*g.lease + changes*g.change + ceilDiv(g.run, daysPerRun)
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

// The test shortens leases, which does not affect their cost.
func TestHistory_GrowsUnderFiftyEventsPerDay(t *testing.T) {
	needServer(t)
	t.Parallel()
	var g growth
	t.Run("measured", func(t *testing.T) {
		t.Run("a lease", func(t *testing.T) { g.lease = eventsPerLease(t) })
		t.Run("a verdict and a new run", func(t *testing.T) { g.change, g.run = eventsPerChange(t) })
	})
	leases := int(24 * time.Hour / proxy.DefaultTiming().Steady.Lease)
	quiet, busy := g.perDay(leases, 0), g.perDay(leases, changesPerDay)
	t.Logf("a day: %d leases x %d + a new run of %d / %d days = %d events; with %d changed verdicts x %d = %d",
		leases, g.lease, g.run, daysPerRun, quiet, changesPerDay, g.change, busy)
	require.Positive(t, g.lease*g.change*g.run, "all three were measured")
	require.LessOrEqual(t, g.lease, 6)
	require.Less(t, busy, maxEventsPerDay)
}

// eventsPerLease averages over several leases with several polls each.
func eventsPerLease(t *testing.T) int {
	const leases = 3
	timing := fastTiming()
	// The server delays a retry by at least one second.
	timing.Steady = proxy.PollSchedule{Poll: 100 * time.Millisecond, Max: 100 * time.Millisecond, Lease: 3 * time.Second}
	fx := newFixture(t, timing)
	fx.startRunning()
	initial, byType := fx.countEvents("")
	t.Logf("to Running: %d events %v", initial, byType)
	require.LessOrEqual(t, initial, 40)
	before, done := fx.backend.Calls(providers.OpGet), byType[enums.EVENT_TYPE_ACTIVITY_TASK_COMPLETED]
	var total, polls, passed int
	require.Eventually(t, func() bool {
		total, byType = fx.countEvents("")
		passed = byType[enums.EVENT_TYPE_ACTIVITY_TASK_COMPLETED] - done
		polls = fx.backend.Calls(providers.OpGet) - before
		return passed >= leases && polls > passed+leases
	}, waitFor, tick, "most polls must write no events")
	t.Logf("after %d leases with %d polls: %d more events %v", passed, polls, total-initial, byType)
	fx.deleteAndVerify()
	return ceilDiv(total-initial, passed)
}

// eventsPerChange measures a health change and a continue-as-new.
func eventsPerChange(t *testing.T) (change, run int) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	reports := []proxy.HealthReport{{Reason: v1.ReasonUnreachable}, {Healthy: true, Reason: v1.ReasonHealthy}}
	for _, report := range reports {
		before, _ := fx.countEvents("")
		fx.signal(proxy.SignalHealth, report)
		require.Eventually(t, func() bool {
			healthy := fx.get().Status.Healthy
			return healthy != nil && *healthy == report.Healthy
		}, waitFor, tick)
		after, byType := fx.countEvents("")
		t.Logf("%s: %d events more %v", report.Reason, after-before, byType)
		change = max(change, after-before)
	}
	first := fx.runID()
	before, _ := fx.countEvents(first)
	fx.continueAsNew(first)
	fx.awaitRunning()
	closing, _ := fx.countEvents(first)
	opening, byType := fx.countEvents("")
	t.Logf("a new run: %d events to close the old one, %d to open the new one %v", closing-before, opening, byType)
	fx.deleteAndVerify()
	return change, closing - before + opening
}
