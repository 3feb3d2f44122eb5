//go:build linux

package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

func event(created bool, uid string) gcefake.Happening {
	return gcefake.Happening{
		Came: created, Place: gcefake.Place{Zone: "a", Name: uid}, Labels: map[string]string{providers.MarkUID: uid},
	}
}

func validObservations() observations {
	return observations{Proxies: 200, Kills: minKills, Adopted: 200, Restored: groupSize}
}

func TestEvaluate_FailsOnEachViolation(t *testing.T) {
	t.Parallel()
	require.Equal(t, result{}, evaluate(validObservations()))
	for name, c := range map[string]struct {
		mutate func(*observations)
		want   result // without Violations, which must have one entry
	}{
		"lost proxy":                   {func(o *observations) { o.Mismatches = []string{"p"} }, result{Lost: 1}},
		"two instances of one UID":     {func(o *observations) { o.History = twoCreates("u", "u") }, result{Duplicates: 1}},
		"leaked instance":              {func(o *observations) { o.Leaked = []string{"i"} }, result{}},
		"instance changed by adoption": {func(o *observations) { o.Touched = []string{"i"} }, result{}},
		"failed workflow task":         {func(o *observations) { o.FailedTasks = []string{"t"} }, result{}},
		"instance deleted by GC":       {func(o *observations) { o.Collected = 1 }, result{}},
		"proxy not adopted":            {func(o *observations) { o.Adopted-- }, result{}},
		"proxy not restored":           {func(o *observations) { o.Restored-- }, result{}},
		"coverage gap":                 {func(o *observations) { o.Gaps = []string{"x"} }, result{}},
		"too few kills":                {func(o *observations) { o.Kills-- }, result{}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := validObservations()
			c.mutate(&o)
			got := evaluate(o)
			require.Len(t, got.Violations, 1)
			require.False(t, printReport(new(bytes.Buffer), o, got))
			got.Violations = nil
			require.Equal(t, c.want, got)
		})
	}
	o := validObservations()
	o.History = append(twoCreates("u", "v"), event(false, "u"), event(true, "u"))
	require.Equal(t, result{}, evaluate(o), "different UIDs and sequential instances are not duplicates")
}

func twoCreates(first, second string) []gcefake.Happening {
	return []gcefake.Happening{event(true, first), event(true, second)}
}

func TestPrintReport_EndsWithSummary(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	require.True(t, printReport(&out, validObservations(), evaluate(validObservations())))
	require.Equal(t, "cluster: proxies=200 kills=6 lost=0 duplicates=0 adopted=200\n", out.String())
}

func TestCompare_ReportsMismatches(t *testing.T) {
	t.Parallel()
	active := expectation{Name: "p", Exists: true, Port: 3128}
	running := v1.Proxy{
		Metadata: v1.Metadata{Name: "p", Generation: 2}, Spec: v1.ProxySpec{Port: 3128},
		Status: v1.ProxyStatus{Phase: v1.PhaseRunning, ProviderID: "zones/a/instances/i", ObservedGeneration: 2},
	}
	with := func(change func(*v1.Proxy)) []v1.Proxy {
		p := running
		change(&p)
		return []v1.Proxy{p}
	}
	older := with(func(p *v1.Proxy) { p.Status.ObservedGeneration = 1 })
	blocked := with(func(p *v1.Proxy) { p.Status.Phase = v1.PhaseBlocked })
	single, ownInstance := []v1.Proxy{running}, []string{"i"}
	for name, c := range map[string]struct {
		expectation expectation
		listed      []v1.Proxy
		instances   []string
		want        string // the only mismatch, or ""
	}{
		"running as expected":  {active, single, ownInstance, ""},
		"deleted as expected":  {expectation{Name: "p"}, nil, nil, ""},
		"missing":              {active, nil, nil, "p does not exist"},
		"not deleted":          {expectation{Name: "p"}, single, ownInstance, "p exists but was deleted"},
		"request not accepted": {expectation{Name: "p", Pending: "change"}, nil, nil, "p change was never accepted"},
		"wrong port":           {expectation{"p", true, 1, ""}, single, ownInstance, "p has port 3128, want 1"},
		"an older generation":  {active, older, ownInstance, "p is Running at generation 1 of 2 []"},
		"not running":          {active, blocked, ownInstance, "p is Blocked at generation 2 of 2 []"},
		"missing instance": {
			active, single, []string{"j"}, "p runs on zones/a/instances/i, which the backend does not have",
		},
		"extra instance":   {active, single, []string{"i", "j"}, "2 instances for 1 proxies"},
		"unexpected proxy": {expectation{Name: "q"}, single, nil, "p exists but was never requested"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := compare([]expectation{c.expectation}, c.listed, c.instances)
			if c.want == "" {
				require.Empty(t, got)
				return
			}
			require.Equal(t, []string{c.want}, got)
		})
	}
}

func TestCountUnchanged_RequiresSameUIDAndInstance(t *testing.T) {
	t.Parallel()
	old := v1.Proxy{Metadata: v1.Metadata{Name: "p", UID: "u"}, Status: v1.ProxyStatus{ProviderID: "i"}}
	other, recreated := old, old
	other.Status.ProviderID, recreated.Metadata.UID = "j", "v"
	require.Equal(t, 1, countUnchanged([]v1.Proxy{old}, []v1.Proxy{old}))
	require.Zero(t, countUnchanged([]v1.Proxy{old}, []v1.Proxy{other}))
	require.Zero(t, countUnchanged([]v1.Proxy{old}, []v1.Proxy{recreated}))
	require.Zero(t, countUnchanged(nil, []v1.Proxy{old}))
}

func TestIsPermanent(t *testing.T) {
	t.Parallel()
	for _, status := range []int{0, 408, 409, 429, 500, 503} {
		require.False(t, isPermanent(status), status)
	}
	for _, status := range []int{400, 404, 422} {
		require.True(t, isPermanent(status), status)
	}
}
