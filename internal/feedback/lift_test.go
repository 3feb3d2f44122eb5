package feedback_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

const site, exit = "example.com", "203.0.113.7"

func stored(value int64) map[string]map[string]int64 {
	return map[string]map[string]int64{site: {exit: value}}
}

func TestStore_AppliesLiftOfAnotherProcess(t *testing.T) {
	t.Parallel()
	until := epoch.Add(time.Hour).Unix()
	for name, c := range map[string]struct {
		liftedAfter time.Duration // the local report
		renewed     map[string]map[string]int64
		banned      bool
	}{
		"older local report": {liftedAfter: time.Millisecond},
		"newer local report": {liftedAfter: -time.Millisecond, banned: true},
		"renewed elsewhere":  {liftedAfter: time.Millisecond, renewed: stored(until), banned: true},
	} {
		f := newFixture()
		f.Take(newReport(site, exit, v1.ReportBanned))
		f.bans = feedbackmsg.Snapshot{Revision: 1, Bans: stored(until)}
		f.Load(t.Context())
		f.bans = feedbackmsg.Snapshot{Revision: 2, Bans: c.renewed, Lifts: stored(epoch.Add(c.liftedAfter).UnixNano())}
		f.Load(t.Context())
		require.Equal(t, c.banned, f.For(site)(exit), name)
	}
}

func TestStore_RepeatsLiftThatWorkerIgnores(t *testing.T) {
	t.Parallel()
	f := newFixture()
	f.bans = feedbackmsg.Snapshot{Revision: 1, Bans: stored(epoch.Add(time.Hour).Unix())}
	f.Load(t.Context())
	lifted, err := f.Lift(t.Context(), f.List().Items)
	require.NoError(t, err)
	require.True(t, lifted.Pending)
	require.False(t, f.For(site)(exit), "the workflow's outdated list does not restore the ban")
	f.start(t, false)()
	require.Len(t, f.batches, 2)
	require.Equal(t, f.batches[0], f.batches[1])

	f.bans, f.now = feedbackmsg.Snapshot{Revision: 2, Lifts: stored(epoch.UnixNano())}, epoch.Add(2*time.Minute)
	f.Load(t.Context())
	f.start(t, false)()
	require.Len(t, f.batches, 2, "a confirmed lift is not repeated")
}

func TestStore_SendsReportMadeAfterLiftDespiteQueuedDuplicate(t *testing.T) {
	t.Parallel()
	f := newFixture()
	f.Take(newReport(site, exit, v1.ReportBanned))
	_, err := f.Lift(t.Context(), f.List().Items)
	require.NoError(t, err)
	f.Take(newReport(site, exit, v1.ReportBanned))
	f.start(t, false)()
	require.True(t, f.For(site)(exit))
	require.True(t, f.batches[1].Reports[0].At.After(f.batches[0].Lifts[0].At))
}

func TestRestore_KeepsBansUnlessTheyAreLifted(t *testing.T) {
	t.Parallel()
	saved := []v1.Ban{{Domain: site, Exit: exit, Until: epoch.Add(time.Hour)}}
	f := newFixture()
	f.Restore(saved)
	require.True(t, f.For(site)(exit))

	f.bans = feedbackmsg.Snapshot{Revision: 1, Lifts: stored(epoch.Add(time.Second).UnixNano())}
	f.Load(t.Context())
	require.False(t, f.For(site)(exit), "lifted while the gateway was down")
	f.Restore(saved)
	require.False(t, f.For(site)(exit), "lifted while its predecessor was still running")
}
