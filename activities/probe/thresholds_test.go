package probe_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var (
	passed       = probe.Verdict{Reason: v1.ReasonHealthy}
	failed       = probe.Verdict{Reason: v1.ReasonNoEgress, Cause: probe.CauseTunnelClosed}
	refused      = probe.Verdict{Reason: v1.ReasonRefused, Cause: probe.CauseDenied}
	inconclusive = probe.Verdict{Reason: v1.ReasonInconclusive, Cause: probe.CauseOurs}
	noTarget     = probe.Verdict{Reason: v1.ReasonNoTarget, Cause: probe.CauseNoTarget}
)

func TestJudge_AppliesThresholds(t *testing.T) {
	t.Parallel()
	type seen []probe.Verdict
	const unknown, healthy, unhealthy = probe.HealthUnknown, probe.HealthHealthy, probe.HealthUnhealthy
	for name, c := range map[string]struct {
		before   probe.Health
		attempts seen
		after    probe.Health
		retry    bool
		last     probe.Verdict
	}{
		"no attempts":             {healthy, nil, healthy, true, probe.Verdict{}},
		"healthy, one pass":       {healthy, seen{passed}, healthy, false, passed},
		"healthy, one failure":    {healthy, seen{failed}, healthy, true, failed},
		"healthy, two failures":   {healthy, seen{failed, failed}, healthy, true, failed},
		"healthy, three failures": {healthy, seen{failed, failed, failed}, unhealthy, false, failed},
		"last failure wins":       {healthy, seen{failed, failed, refused}, unhealthy, false, refused},
		"healthy, late pass":      {healthy, seen{failed, failed, passed}, healthy, false, passed},
		"unhealthy, one failure":  {unhealthy, seen{failed}, unhealthy, false, failed},
		"unhealthy, one pass":     {unhealthy, seen{passed}, unhealthy, true, passed},
		"unhealthy, two passes":   {unhealthy, seen{passed, passed}, healthy, false, passed},
		"unhealthy, flapping":     {unhealthy, seen{passed, failed}, unhealthy, false, failed},
		"new, one pass":           {unknown, seen{passed}, healthy, false, passed},
		"new, one failure":        {unknown, seen{failed}, unhealthy, false, failed},
		"healthy, inconclusive":   {healthy, seen{inconclusive}, healthy, false, inconclusive},
		"failures, inconclusive":  {healthy, seen{failed, failed, inconclusive}, healthy, false, inconclusive},
		"pass, inconclusive":      {unhealthy, seen{passed, inconclusive}, unhealthy, false, inconclusive},
		"new, inconclusive":       {unknown, seen{inconclusive}, unknown, false, inconclusive},
		"healthy, no target":      {healthy, seen{noTarget}, healthy, false, noTarget},
		"unhealthy, no target":    {unhealthy, seen{noTarget}, unhealthy, false, noTarget},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, retry := probe.Judge(c.before, c.attempts, probe.DefaultThresholds())
			require.Equal(t, c.retry, retry)
			require.Equal(t, c.after, r.Health)
			require.Equal(t, c.before != c.after, r.Changed)
			require.Equal(t, c.last, r.Verdict)
			require.Equal(t, len(c.attempts), r.Tries)
		})
	}
}

func TestJudge_CountsFlapping(t *testing.T) {
	t.Parallel()
	r, _ := probe.Judge(probe.HealthHealthy, []probe.Verdict{failed, passed}, probe.DefaultThresholds())
	require.Equal(t, 1, r.Failed)
	require.False(t, r.Changed)
}

// See gardener/machine-controller-manager#760: a zone outage replaced every machine.
func TestTally_MassFailureOpensBreaker(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		tally probe.Tally
		open  bool
	}{
		"empty":                 {probe.Tally{}, false},
		"all of fifty":          {probe.Tally{Failed: 50}, true},
		"half of fifty":         {probe.Tally{Failed: 25, Passed: 25}, false},
		"one more than half":    {probe.Tally{Failed: 26, Passed: 24}, true},
		"both of two":           {probe.Tally{Failed: 2}, true},
		"single proxy":          {probe.Tally{Failed: 1}, false},
		"one of two":            {probe.Tally{Failed: 1, Passed: 1}, false},
		"undecided are ignored": {probe.Tally{Failed: 4, Passed: 3, Undecided: 90}, true},
		"all undecided":         {probe.Tally{Undecided: 50}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.open, c.tally.BreakerOpen())
		})
	}
}

func TestTally_CountsFinalHealth(t *testing.T) {
	t.Parallel()
	var a, b probe.Tally
	a.Add(probe.RoundResult{Health: probe.HealthHealthy, Verdict: passed})
	a.Add(probe.RoundResult{Health: probe.HealthUnhealthy, Verdict: failed})
	a.Add(probe.RoundResult{Health: probe.HealthHealthy, Verdict: inconclusive})
	b.Add(probe.RoundResult{Health: probe.HealthUnhealthy, Verdict: noTarget})
	b.Add(probe.RoundResult{Health: probe.HealthUnhealthy, Verdict: refused})
	require.Equal(t, probe.Tally{Passed: 1, Failed: 2, Undecided: 2}, a.Plus(b))
}

func TestBlameOf_MapsReasons(t *testing.T) {
	t.Parallel()
	for reason, blame := range map[string]probe.Blame{
		v1.ReasonHealthy: probe.BlameNobody, v1.ReasonInconclusive: probe.BlameNobody,
		v1.ReasonNoTarget: probe.BlameNobody, v1.ReasonNotProbed: probe.BlameNobody,
		v1.ReasonUnreachable: probe.BlameProxy, v1.ReasonBadResponse: probe.BlameProxy,
		v1.ReasonAuthRequired: probe.BlameConfiguration, v1.ReasonRefused: probe.BlameConfiguration,
		v1.ReasonTLSIntercepted: probe.BlameNetwork, v1.ReasonNoEgress: probe.BlameEgress,
	} {
		require.Equal(t, blame, probe.BlameOf(reason), reason)
	}
}
