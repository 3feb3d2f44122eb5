package schedules

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/temporal"

	gcact "github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

func TestSummarizeGC_CountsPerProvider(t *testing.T) {
	t.Parallel()
	r := gc.Result{Sweeps: []gc.Sweep{
		{SweepReport: gcact.SweepReport{
			Provider: "a", Listed: 9, Owned: 4, TooNew: 1, Uncertain: 1, Orphans: 3, Deleted: 2,
			Findings: []gcact.Finding{{ID: "x", Error: "no"}, {ID: "y"}},
		}},
		{SweepReport: gcact.SweepReport{Provider: "b", Refused: "too many"}},
		{SweepReport: gcact.SweepReport{Provider: "c"}, Fault: &providererr.Fault{Text: "timed out"}},
	}}
	require.Equal(t, []v1.Collected{
		{Provider: "a", Listed: 9, Owned: 4, TooNew: 1, Uncertain: 1, Orphans: 3, Deleted: 2, Failed: 1},
		{Provider: "b", Note: "too many"},
		{Provider: "c", Note: "timed out"},
	}, summarizeGC(r))
}

func TestWithFailure_DistinguishesRefusal(t *testing.T) {
	t.Parallel()
	at := time.Unix(1e9, 0)
	before := v1.Collection{EndedAt: at.Add(-time.Hour), Providers: []v1.Collected{{Provider: "a", Listed: 1}}}
	result := gc.Result{Sweeps: []gc.Sweep{{SweepReport: gcact.SweepReport{
		Provider: "b", Refused: "too many", Unowned: map[string]int{"large": 6},
	}}}}
	with := func(change func(*v1.Collection)) v1.Collection {
		c := before
		c.FailedAt = at
		change(&c)
		return c
	}
	for name, c := range map[string]struct {
		failure error
		want    v1.Collection
	}{
		"refused": {
			temporal.NewNonRetryableApplicationError("b: too many", gc.ErrRefused, nil, result),
			with(func(c *v1.Collection) {
				c.Failure, c.Refused, c.Providers = "b: too many", true, []v1.Collected{{Provider: "b", Note: "too many"}}
				c.Unowned = []v1.UnownedInstances{{Provider: "b", MachineType: "large", Count: 6}}
			}),
		},
		"refused without details": {
			temporal.NewNonRetryableApplicationError("b: too many", gc.ErrRefused, nil),
			with(func(c *v1.Collection) { c.Failure, c.Refused = "b: too many", true }),
		},
		"failed": {
			temporal.NewNonRetryableApplicationError("timed out", "Transient", nil),
			with(func(c *v1.Collection) { c.Failure = "timed out" }),
		},
		"timed out":     {errors.New("timeout"), with(func(c *v1.Collection) { c.Failure = "timeout" })},
		"unknown error": {nil, with(func(c *v1.Collection) { c.Failure = "the run's error is unavailable" })},
	} {
		require.Equal(t, c.want, withFailure(before, at, c.failure), name)
	}
}

func TestFirstRun_PendingOrOverdue(t *testing.T) {
	t.Parallel()
	now := time.Unix(1e9, 0)
	started := now.Add(-59 * time.Second)
	for name, c := range map[string]struct {
		state State
		at    time.Time // zero if overdue
	}{
		"due later":          {State{NextRun: now.Add(time.Minute)}, now.Add(time.Minute)},
		"due now":            {State{NextRun: now}, now},
		"overdue":            {State{NextRun: now.Add(-time.Second)}, time.Time{}},
		"not scheduled":      {State{}, time.Time{}},
		"paused":             {State{Paused: true, NextRun: now.Add(time.Minute)}, time.Time{}},
		"just started":       {State{LastRun: started, NextRun: now.Add(1)}, started},
		"started long ago":   {State{LastRun: now.Add(-time.Minute), NextRun: now.Add(1)}, time.Time{}},
		"second run":         {State{Runs: 2, LastRun: started, NextRun: now.Add(1)}, time.Time{}},
		"earlier run failed": {State{Runs: 2, NextRun: now.Add(time.Minute)}, time.Time{}},
		"clock skew":         {State{LastRun: now.Add(time.Second)}, now.Add(time.Second)},
	} {
		var first *fleeterr.FirstRunError
		err := firstRun(c.state, now, fleeterr.ErrNoRun)
		require.ErrorIs(t, err, fleeterr.ErrNoRun, name)
		require.Equal(t, !c.at.IsZero(), errors.As(err, &first), name)
		if first != nil {
			require.Equal(t, c.at, first.At, name)
			require.NotContains(t, first.Error(), "no successful run", name)
		}
	}
}
