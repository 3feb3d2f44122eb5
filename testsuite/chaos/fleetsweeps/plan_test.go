package fleetsweeps

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/drift"
	"github.com/egressfleet/egressfleet/activities/health"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// fullCoverage describes a run in which every planned fault occurred.
func fullCoverage() observations {
	o := observations{
		Bounds: expectedLimits(), End: at(300), FailedLists: 3,
		TargetDown: span{at(20), at(45)}, ProviderOutage: span{at(60), at(72)}, MassFailure: span{at(120), at(140)},
	}
	for n := range proxies {
		p := runningProxy(scenario.ProxyName(n), "mem/"+scenario.ProxyName(n))
		o.Log = append(o.Log, event{at(0), created, p.UID, scenario.ProxyName(n)})
		switch {
		case within(terminated, n):
			p = proxyRecord{Name: p.Name, UID: p.UID, Terminated: at(10)}
			o.Log = append(o.Log, event{at(30), deleted, p.UID, scenario.ProxyName(n)})
			o.Proxies = append(o.Proxies, p)
			continue
		case within(killed, n):
			p.Timeline = []v1.Event{timelineEvent(12, v1.ReasonInstanceLost)}
			o.Log = append(o.Log, event{at(10), lost, p.UID, scenario.ProxyName(n)})
			o.Log = append(o.Log, event{at(17), created, p.UID, "new " + scenario.ProxyName(n)})
		case within(refusing, n):
			p.Timeline = []v1.Event{timelineEvent(13, v1.ReasonRefused), timelineEvent(46, reasonReplace)}
			o.Refusals = append(o.Refusals, refusal{UID: p.UID, IP: scenario.ProxyName(n), span: span{From: at(10)}})
			o.Log = append(o.Log, event{at(47), deleted, p.UID, scenario.ProxyName(n)})
			o.Log = append(o.Log, event{at(48), created, p.UID, "new " + scenario.ProxyName(n)})
		case within(hinted, n):
			p.Timeline = []v1.Event{timelineEvent(65, v1.ReasonTransientError)}
		case within(massRefusing, n):
			p.Timeline = []v1.Event{timelineEvent(123, v1.ReasonRefused)}
			o.Refusals = append(o.Refusals, refusal{UID: p.UID, IP: scenario.ProxyName(n), span: o.MassFailure})
			o.Refusals[len(o.Refusals)-1].From = at(120)
		}
		o.Proxies = append(o.Proxies, p)
		o.Instances = append(o.Instances, providers.Instance{ID: "mem/" + scenario.ProxyName(n), UID: p.UID})
	}
	o.GCSweeps = []gcSweep{{Lag: true}, {Empty: true}}
	o.DriftSweeps = []driftSweep{
		{DriftReport: drift.DriftReport{Running: 180, Listed: 180}},
		{DriftReport: drift.DriftReport{Running: 180, Hinted: 180}},
		{DriftReport: drift.DriftReport{Listed: 180}},
	}
	down := health.Summary{Tally: health.Tally{Failed: 1, Undecided: 189}}
	o.Rounds = []round{
		{At: at(25), Summary: down},
		{At: at(30), Summary: down},
		{At: at(35), Summary: down},
		{At: at(135), Overdue: 1, Summary: health.Summary{Breaker: true}},
	}
	return o
}

func within(n indexRange, i int) bool { return i >= n.first && i < n.first+n.count }

func TestCoverageGaps_ReportsEachMissingFault(t *testing.T) {
	t.Parallel()
	require.Empty(t, coverageGaps(fullCoverage()))
	neverRecovers := func(o *observations) { o.Refusals[refusing.count].To = time.Time{} }
	for want, mutate := range map[string]func(*observations){
		"proxies: 199": func(o *observations) { o.Proxies = o.Proxies[:proxies-1] },
		"lost instances: 9": func(o *observations) {
			for i := range o.Log {
				if o.Log[i].Kind == lost {
					o.Log[i].Kind = created
					return
				}
			}
		},
		"terminated workflows: 19": func(o *observations) {
			o.Proxies[terminated.first] = proxyRecord{}
		},
		"failed listings: 2": func(o *observations) { o.FailedLists = 2 },
		"proxies that saw the provider outage: 0": func(o *observations) {
			o.ProviderOutage = span{at(66), at(72)}
		},
		"rounds while the target was down: 2":                 func(o *observations) { o.Rounds[0].Tally.Undecided = 0 },
		"proxies that were overdue while the target was down": func(o *observations) { o.TargetDown.To = at(25) },
		"proxies that refused and were replaced: 3":           func(o *observations) { o.Refusals[0].UID = "nobody" },
		"rounds with an open breaker and an overdue proxy: 0": func(o *observations) { o.Rounds[3].Overdue = 0 },
		"proxies that refused all at once: 119":               neverRecovers,
		"GC sweeps while Visibility lagged: 0":                func(o *observations) { o.GCSweeps[0].Lag = false },
		"GC sweeps with empty Visibility: 0":                  func(o *observations) { o.GCSweeps[1].Empty = false },
		"drift sweeps with an empty listing: 0":               func(o *observations) { o.DriftSweeps[1].Hinted = 1 },
		"drift sweeps without a running proxy: 0":             func(o *observations) { o.DriftSweeps[2].Running = 1 },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			o := fullCoverage()
			mutate(&o)
			require.Contains(t, fmt.Sprint(coverageGaps(o)), want)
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
	for _, s := range fastSchedules() {
		require.LessOrEqual(t, s.Every, gcInterval, s.ID)
		require.Equal(t, s.ID == gc.Schedule, s.Input != nil, s.ID)
	}
	require.Equal(t, gc.Input{MinAge: 20 * time.Second}, fastSchedules()[0].Input)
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
	require.Less(t, terminations/2+lagging, (proxies-terminations/2)/10+1,
		"the deletion cap must not mask a sweep that trusts Visibility")
}
