package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// fullCoverage describes a run in which every planned fault occurred.
func fullCoverage() observations {
	e := observations{
		Bounds: expectedLimits(), End: at(300), FailedLists: 3,
		TargetDown: span{at(20), at(45)}, ProviderOutage: span{at(60), at(72)}, MassFailure: span{at(120), at(140)},
	}
	for n := range proxies {
		l := runningProxy(nameOf(n), "mem/"+nameOf(n))
		e.Log = append(e.Log, event{at(0), created, l.UID, nameOf(n)})
		switch {
		case within(terminated, n):
			l = proxyRecord{Name: l.Name, UID: l.UID, Terminated: at(10)}
			e.Log = append(e.Log, event{at(30), deleted, l.UID, nameOf(n)})
			e.Proxies = append(e.Proxies, l)
			continue
		case within(killed, n):
			l.Timeline = []v1.Event{timelineEvent(12, v1.ReasonInstanceLost)}
			e.Log = append(e.Log, event{at(10), lost, l.UID, nameOf(n)})
			e.Log = append(e.Log, event{at(17), created, l.UID, "new " + nameOf(n)})
		case within(refusing, n):
			l.Timeline = []v1.Event{timelineEvent(13, v1.ReasonRefused), timelineEvent(46, reasonReplace)}
			e.Refusals = append(e.Refusals, refusal{UID: l.UID, IP: nameOf(n), span: span{From: at(10)}})
			e.Log = append(e.Log, event{at(47), deleted, l.UID, nameOf(n)})
			e.Log = append(e.Log, event{at(48), created, l.UID, "new " + nameOf(n)})
		case within(hinted, n):
			l.Timeline = []v1.Event{timelineEvent(65, v1.ReasonTransientError)}
		case within(massRefusing, n):
			l.Timeline = []v1.Event{timelineEvent(123, v1.ReasonRefused)}
			e.Refusals = append(e.Refusals, refusal{UID: l.UID, IP: nameOf(n), span: e.MassFailure})
			e.Refusals[len(e.Refusals)-1].From = at(120)
		}
		e.Proxies = append(e.Proxies, l)
		e.Instances = append(e.Instances, providers.Instance{ID: "mem/" + nameOf(n), UID: l.UID})
	}
	e.GCSweeps = []gcSweep{{Lag: true}, {Empty: true}}
	e.DriftSweeps = []driftSweep{
		{DriftReport: activities.DriftReport{Running: 180, Listed: 180}},
		{DriftReport: activities.DriftReport{Running: 180, Hinted: 180}},
		{DriftReport: activities.DriftReport{Listed: 180}},
	}
	down := activities.ProviderHealthNote{Tally: activities.Tally{Failed: 1, Undecided: 189}}
	e.Rounds = []round{
		{At: at(25), ProviderHealthNote: down},
		{At: at(30), ProviderHealthNote: down},
		{At: at(35), ProviderHealthNote: down},
		{At: at(135), Overdue: 1, ProviderHealthNote: activities.ProviderHealthNote{Breaker: true}},
	}
	return e
}

func within(n indexRange, i int) bool { return i >= n.first && i < n.first+n.count }

func TestCoverageGaps_ReportsEachMissingFault(t *testing.T) {
	t.Parallel()
	require.Empty(t, coverageGaps(fullCoverage()))
	neverRecovers := func(e *observations) { e.Refusals[refusing.count].To = time.Time{} }
	for want, mutate := range map[string]func(*observations){
		"proxies: 199": func(e *observations) { e.Proxies = e.Proxies[:proxies-1] },
		"lost instances: 9": func(e *observations) {
			for i := range e.Log {
				if e.Log[i].Kind == lost {
					e.Log[i].Kind = created
					return
				}
			}
		},
		"terminated workflows: 19":                            func(e *observations) { e.Proxies[terminated.first] = proxyRecord{} },
		"failed listings: 2":                                  func(e *observations) { e.FailedLists = 2 },
		"proxies that saw the provider outage: 0":             func(e *observations) { e.ProviderOutage = span{at(66), at(72)} },
		"rounds while the target was down: 2":                 func(e *observations) { e.Rounds[0].Tally.Undecided = 0 },
		"proxies that were overdue while the target was down": func(e *observations) { e.TargetDown.To = at(25) },
		"proxies that refused and were replaced: 3":           func(e *observations) { e.Refusals[0].UID = "nobody" },
		"rounds with an open breaker and an overdue proxy: 0": func(e *observations) { e.Rounds[3].Overdue = 0 },
		"proxies that refused all at once: 119":               neverRecovers,
		"GC sweeps while Visibility lagged: 0":                func(e *observations) { e.GCSweeps[0].Lag = false },
		"GC sweeps with empty Visibility: 0":                  func(e *observations) { e.GCSweeps[1].Empty = false },
		"drift sweeps with an empty listing: 0":               func(e *observations) { e.DriftSweeps[1].Hinted = 1 },
		"drift sweeps without a running proxy: 0":             func(e *observations) { e.DriftSweeps[2].Running = 1 },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			e := fullCoverage()
			mutate(&e)
			require.Contains(t, fmt.Sprint(coverageGaps(e)), want)
		})
	}
}

func TestTiming_IsProductionScaledBy30(t *testing.T) {
	t.Parallel()
	b := expectedLimits()
	require.Equal(t, 4*time.Second, driftInterval)
	require.Equal(t, 4*time.Second+400*time.Millisecond+time.Second+5*time.Second, b.Drift)
	require.Equal(t, 2*time.Second+200*time.Millisecond+300*time.Millisecond+5*time.Second, b.Health)
	require.Equal(t, time.Minute, b.Orphan)
	for _, s := range schedules() {
		require.LessOrEqual(t, s.Every, gcInterval, s.ID)
		require.Equal(t, s.ID == gc.Schedule, s.Input != nil, s.ID)
	}
	require.Equal(t, gc.Input{MinAge: 20 * time.Second}, schedules()[0].Input)
}

// One fault could mask another on the same proxy.
func TestPlan_RangesDoNotOverlap(t *testing.T) {
	t.Parallel()
	roles := map[int]int{}
	for _, n := range []indexRange{killed, refusing, terminated, invisible, hinted, massRefusing} {
		for i := range n.count {
			roles[n.at(i)]++
		}
	}
	for n, times := range roles {
		require.Equal(t, 1, times, n)
		require.Less(t, n, proxies)
	}
	require.Greater(t, 2*massRefusing.count, proxies-terminations, "the breaker opens only if most proxies fail")
	require.Less(t, terminations/2+lagging, (proxies-terminations/2)/10+1, "the deletion cap must not mask a sweep that trusts Visibility")
}
