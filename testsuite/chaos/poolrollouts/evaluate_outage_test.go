package poolrollouts

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The indexes of the instances in cleanOutage.
const (
	survivor = iota
	stranded
	replacement
	movedBack
)

func on(provider string, i instance) instance {
	i.Provider = provider
	return i
}

// cleanOutage loses one of two members at 20, replaces it, and moves one back after the return at 50.
func cleanOutage() observations {
	dead := on(lostProvider, member("dead01", oldImage, 0, 5, 52, 55))
	dead.Died, dead.Refused = at(20), true
	return observations{
		Rollouts: []rollout{
			{
				Pool: "a-b", Change: changeOutage, From: 2, To: 2, MaxInstances: 3, MinReady: 2, Dying: 1,
				Requested: at(10), Completed: at(90),
			},
		},
		Record: record{
			survivor:    on(survivingProvider, member("old001", oldImage, 0, 5, 62, 65)),
			stranded:    dead,
			replacement: on(survivingProvider, member("new001", oldImage, 31, 35, 82, 85)),
			movedBack:   on(lostProvider, member("new002", oldImage, 56, 60, 82, 85)),
		},
		LossFaults:   []fault{{Target: targetWorkers, At: at(32)}},
		ReturnFaults: []fault{{Target: targetTemporal, At: at(53)}},
		Lost:         at(20), Returned: at(50), Deleted: at(80),
	}
}

func TestEvaluate_CountsViolationsInOutage(t *testing.T) {
	t.Parallel()
	withoutSurge := func(o *observations) {
		o.Rollouts[0].MaxInstances, o.Rollouts[0].MinReady = 2, 1
		o.Record[survivor].Deleting, o.Record[survivor].Gone = at(52), at(55)
	}
	for name, c := range map[string]struct {
		edit func(*observations)
		want result
	}{
		"clean run": {func(*observations) {}, result{}},
		"dead member takes no room on the other provider": {withoutSurge, result{}},
		"dead member takes room on its own provider": {
			func(o *observations) { withoutSurge(o); o.Record[stranded].Gone = at(57) }, result{OverSurge: 1},
		},
		"member takes room until it dies": {
			func(o *observations) { withoutSurge(o); o.Record[replacement].Created = at(19) }, result{OverSurge: 1},
		},
		"live members exceed the surge": {func(o *observations) { o.Rollouts[0].MaxInstances = 2 }, result{OverSurge: 1}},
		"refill only after the return":  {func(o *observations) { o.Returned = at(34) }, result{Unfilled: 1}},
		"member moves back before its replacement is ready": {
			func(o *observations) { o.Record[movedBack].Dialled, o.Record[stranded].Deleting = at(63), at(64) },
			result{UnderReady: 1},
		},
		"live member is taken out while a dead one keeps its place": {
			func(o *observations) { o.Rollouts[0].MinReady, o.Record[survivor].Deleting = 1, at(25) },
			result{UnderReady: 1, Unfilled: 1},
		},
		"dead instance stays until the Pool is deleted": {
			func(o *observations) { o.Rollouts[0].MaxInstances, o.Record[stranded].Gone = 4, at(85) },
			result{Leaks: 1, Unfinished: 1},
		},
		"no member moves back": {
			func(o *observations) {
				o.Record = o.Record[:movedBack]
				o.Record[survivor].Deleting, o.Record[survivor].Gone = at(82), at(85)
			},
			result{Unfinished: 1},
		},
		"extra member on the surviving provider": {
			func(o *observations) { o.Record[movedBack].Provider = survivingProvider }, result{Duplicates: 1, Unfinished: 1},
		},
		"dead member gets a second instance": {
			func(o *observations) { o.Record[movedBack].Member = o.Record[stranded].Member }, result{Duplicates: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := cleanOutage()
			c.edit(&o)
			got := evaluate(o)
			require.Equal(t, len(got.Violations) == 0, o.report().InvariantsHold)
			got.Violations = nil
			require.Equal(t, c.want, got)
		})
	}
}

func TestGaps_RequireOutageAndFaultsDuringIt(t *testing.T) {
	t.Parallel()
	const (
		noLoss         = "the loss of the provider killed 0 members of a-b, want 1"
		noRefusal      = "the lost provider refused no call for a-b"
		missedRefill   = "the kill of the workers missed the refill of a-b"
		missedRecovery = "the kill of Temporal missed the recovery of a-b"
		missedDeletion = "the outage missed the deletion of [a-b-dead01]"
	)
	require.True(t, cleanOutage().report().Print(new(bytes.Buffer)))
	for name, c := range map[string]struct {
		edit func(*observations)
		want string
	}{
		"member never served": {func(o *observations) { o.Record[stranded].Dialled = time.Time{} }, noLoss},
		"API stayed up":       {func(o *observations) { o.Record[stranded].Refused = false }, noRefusal},
		"no delete failed":    {func(o *observations) { o.NotStuck = []string{"a-b-dead01"} }, missedDeletion},
		"never injected":      {func(o *observations) { o.LossFaults[0].At = time.Time{} }, missedRefill},
		"before the loss":     {func(o *observations) { o.LossFaults[0].At = at(19) }, missedRefill},
		"after the refill":    {func(o *observations) { o.LossFaults[0].At = at(36) }, missedRefill},
		"before the return":   {func(o *observations) { o.ReturnFaults[0].At = at(49) }, missedRecovery},
		"after the recovery":  {func(o *observations) { o.ReturnFaults[0].At = at(66) }, missedRecovery},
	} {
		o := cleanOutage()
		c.edit(&o)
		require.Equal(t, []string{c.want}, o.gaps(), name)
		require.False(t, o.report().Print(new(bytes.Buffer)), name)
	}
	o := cleanOutage()
	o.Record[stranded].Died = time.Time{}
	require.Equal(t, []string{noLoss, noRefusal}, o.gaps(), "no proxy died")
}
