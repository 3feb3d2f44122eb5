package disruption

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var now = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)

func TestSize_ParsesCountsAndPercentages(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{"1": 1, "200": 200, "1%": 1, "10%": 2, "100%": 29} {
		size, err := ParseSize(text)
		require.NoError(t, err)
		require.Equal(t, want, size.Of(29), text)
	}
	for _, text := range []string{"", "0", "0%", "-1", "101%", "1.5", "%", "5%%"} {
		_, err := ParseSize(text)
		require.ErrorContains(t, err, "use a count", text)
	}
	require.Equal(t, 10, Size{}.Of(100))
}

func TestMemberOf_ClassifiesStatus(t *testing.T) {
	t.Parallel()
	type status = v1.ProxyStatus
	const ip, running = "127.0.0.1", v1.PhaseRunning
	stuck := now.Add(-slotTimeout)
	with := func(phase v1.Phase, kind, reason string) status {
		c := v1.Condition{Type: kind, Reason: reason, LastTransitionTime: now}
		return status{Phase: phase, IP: ip, Since: stuck, Conditions: []v1.Condition{c}}
	}
	failed := with(v1.PhaseProvisioning, v1.ConditionProvisioned, v1.ReasonCreateFailed)
	failed.Since, failed.Replacements = now, 1
	for name, tc := range map[string]struct {
		status status
		state  State
		used   int
	}{
		"running":             {status{Phase: running, IP: ip, Since: now}, Ready, 0},
		"held":                {status{Phase: running, IP: ip, Held: true}, Ready, 0},
		"unhealthy":           {status{Phase: running, IP: ip, Since: now, Healthy: new(false)}, Down, 0},
		"long drain":          {status{Phase: v1.PhaseReplacing, Since: stuck, DrainUntil: now}, Replacing, 1},
		"unprobed":            {with(running, v1.ConditionHealthy, v1.ReasonNotProbed), Unprobed, 0},
		"no probe target":     {with(running, v1.ConditionHealthy, v1.ReasonNoTarget), Ready, 0},
		"provider outage":     {with(running, v1.ConditionProvisioned, v1.ReasonTransientError), Frozen, 0},
		"blocked, serving":    {status{Phase: v1.PhaseBlocked, IP: ip}, Frozen, 0},
		"blocked":             {status{Phase: v1.PhaseBlocked, Since: now, Replacements: 1}, Down, 0},
		"replacement pending": {with(running, v1.ConditionReplacementPending, ""), Replacing, 1},
		"replacing":           {status{Phase: v1.PhaseReplacing, Since: now}, Replacing, 1},
		"stuck replacing":     {status{Phase: v1.PhaseReplacing, Since: stuck}, Replacing, 0},
		"pending":             {status{Phase: v1.PhasePending, Since: now, Replacements: 1}, Down, 1},
		"stuck pending":       {status{Phase: v1.PhasePending, Since: stuck, Replacements: 1}, Down, 0},
		"never created":       {status{Phase: v1.PhasePending, Since: now}, Unstarted, 0},
		"provisioning":        {status{Phase: v1.PhaseProvisioning, Since: now, Replacements: 1}, Down, 1},
		"first instance":      {status{Phase: v1.PhaseProvisioning, Since: now}, Down, 0},
		"never healthy":       {status{Phase: v1.PhasePending, Since: now, FailedInstances: 1, Replacements: 1}, Down, 0},
		"create failed":       {failed, Down, 0},
		"awaiting probe":      {status{Phase: running, IP: ip, Since: now, AwaitingProbe: true, Replacements: 1}, Down, 1},
		"deleting":            {status{Phase: v1.PhaseDeleting, Since: now}, Deleting, 0},
	} {
		m := MemberOf(v1.Proxy{Status: tc.status})
		require.Equal(t, tc.state, m.State, name)
		require.Equal(t, tc.used, New(Size{}, []Member{m}, now).Used(), name)
	}
}

func TestBudget_CountsEachMemberOnce(t *testing.T) {
	t.Parallel()
	b := New(Size{Percent: 100}, []Member{{Key: "a", SlotUntil: now.Add(1)}, {Key: "b"}, {State: Deleting}}, now)
	b.Take("a")
	require.Equal(t, 1, b.Free())
	b.Take("b")
	b.Take("c")
	require.Zero(t, b.Free())
	require.True(t, b.Allows("a"))
	require.False(t, b.Allows("d"))
}

// roll returns the keys chosen from five ready, outdated targets and the others.
func roll(slots int, at time.Time, others ...Target) (chosen []string) {
	targets := slices.Concat(make([]Target, 5), others)
	members := make([]Member, len(targets))
	for i := range targets {
		targets[i].Key = strconv.Itoa(i)
		members[i] = targets[i].Member
	}
	for _, step := range New(Size{Count: slots}, members, at).Roll(targets, at) {
		if step.Deferred == "" {
			chosen = append(chosen, step.Key)
		}
	}
	return chosen
}

func TestRoll_LimitsReplacements(t *testing.T) {
	t.Parallel()
	two := func(state State, updated bool, rollout string) []Target {
		return slices.Repeat([]Target{{Member: Member{State: state}, Updated: updated, Rollout: rollout}}, 2)
	}
	for name, tc := range map[string]struct {
		slots  int
		others []Target
		want   int
	}{
		"free budget":             {3, nil, 3},
		"slot used elsewhere":     {3, []Target{{Member{State: Replacing, SlotUntil: now.Add(1)}, "other", true}}, 2},
		"one stuck proxy":         {1, two(Down, true, "")[:1], 1},
		"two failures pause":      {1, two(Down, true, ""), 0},
		"failures shrink a batch": {3, two(Down, true, ""), 1},
		"unprobed is not ready":   {2, two(Unprobed, true, ""), 0},
		"stalled replacements":    {2, two(Replacing, false, ""), 0},
		"another rollout failed":  {2, two(Down, true, "other"), 2},
		"never started":           {2, two(Unstarted, true, ""), 2},
		"updated and ready":       {2, two(Ready, true, ""), 2},
		"repairs need no slot":    {1, two(Down, false, ""), 3},
		"repairs while paused":    {1, append(two(Down, true, ""), two(Unstarted, false, "")...), 2},
		"frozen is skipped":       {9, two(Frozen, false, ""), 5},
		"deleting is skipped":     {9, two(Deleting, false, ""), 5},
	} {
		require.Len(t, roll(tc.slots, now, tc.others...), tc.want, name)
	}
}

func TestRoll_RepeatsItsChoiceThenMovesOn(t *testing.T) {
	t.Parallel()
	require.Equal(t, roll(2, now), roll(2, now.Add(reorderInterval-1)))
	chosen := map[string]bool{}
	for i := range time.Duration(30) {
		chosen[roll(1, now.Add(i*reorderInterval))[0]] = true
	}
	require.Len(t, chosen, 5)
}
