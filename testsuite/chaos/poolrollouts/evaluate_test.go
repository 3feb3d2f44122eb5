package poolrollouts

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// at returns a time in seconds from the start of a run.
func at(seconds float64) time.Time {
	return time.Unix(1e9, 0).Add(time.Duration(seconds * float64(time.Second)))
}

func member(suffix, image string, created, dialled, deleting, gone float64) instance {
	return instance{
		ID: suffix, Member: "a-b-" + suffix, Image: image,
		Created: at(created), Dialled: at(dialled), Deleting: at(deleting), Gone: at(gone),
	}
}

// cleanRun replaces two members one at a time, with a surge of one.
func cleanRun() observations {
	return observations{
		Rollouts: []rollout{
			{
				Pool: "a-b", Change: changeTemplate, From: 2, To: 2, MaxInstances: 3, MinReady: 2,
				Requested: at(10), Completed: at(60),
			},
		},
		Record: record{
			member("old001", oldImage, 0, 5, 17, 20), member("old002", oldImage, 0, 5, 27, 30),
			member("new001", newImage, 11, 15, 51, 55), member("new002", newImage, 21, 25, 51, 55),
		},
		RolloutFaults:  []fault{{Target: targetWorkers, At: at(12)}, {Target: targetTemporal, Progress: 0.5, At: at(29)}},
		DeletionFaults: []fault{{Target: targetTemporal, At: at(52)}},
		Deleted:        at(49.5),
	}
}

func TestEvaluate_CountsViolations(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		edit func(*observations)
		want result
	}{
		"clean run":                      {func(*observations) {}, result{}},
		"create during a deletion":       {func(o *observations) { o.Record[3].Created = at(19) }, result{OverSurge: 1}},
		"delete before the new is ready": {func(o *observations) { o.Record[2].Dialled = at(18) }, result{UnderReady: 1}},
		"drain before the new is ready":  {func(o *observations) { o.Record[2].Dialled = at(16.5) }, result{UnderReady: 1}},
		"new member is never ready": {
			func(o *observations) { o.Record[3].Dialled = time.Time{} }, result{UnderReady: 1, Unfinished: 1},
		},
		"second instance": {func(o *observations) { o.Record[3].Member = o.Record[2].Member }, result{Duplicates: 1}},
		"extra member within the surge": {
			func(o *observations) { o.Record = append(o.Record, member("new003", newImage, 31, 35, 37, 40)) },
			result{Duplicates: 1},
		},
		"old member remains": {
			func(o *observations) { o.Record[1].Deleting, o.Record[1].Gone = at(51), at(55) }, result{Unfinished: 1},
		},
		"new member has the old template": {func(o *observations) { o.Record[3].Image = oldImage }, result{Unfinished: 1}},
		"rotation replaces nothing": {
			func(o *observations) {
				o.Rollouts[0].Change = changeRotate
				o.Record = record{member("old001", oldImage, 0, 5, 51, 55), member("old002", oldImage, 0, 5, 51, 55)}
			},
			result{Unfinished: 1},
		},
		"Pool does not settle": {func(o *observations) { o.Unsettled = []string{"a-b"} }, result{Unfinished: 1}},
		"leaked instance":      {func(o *observations) { o.Record[3].Gone = time.Time{} }, result{Leaks: 1}},
		"leaked member":        {func(o *observations) { o.OpenMembers = []string{"a-b-new001"} }, result{Leaks: 1}},
		"Pool closes early":    {func(o *observations) { o.Record[3].Gone = at(61) }, result{Leaks: 1}},
		"Pool never closes":    {func(o *observations) { o.Rollouts[0].Completed = time.Time{} }, result{Leaks: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := cleanRun()
			c.edit(&o)
			got := evaluate(o)
			got.Violations = nil
			require.Equal(t, c.want, got)
			require.Equal(t, name == "clean run", o.report().InvariantsHold)
		})
	}
}

func TestGaps_RequireFaultsDuringRollouts(t *testing.T) {
	t.Parallel()
	const (
		missedStart    = "the kill of the workers at 0% missed the rollout of a-b"
		missedMiddle   = "the kill of Temporal at 50% missed the rollout of a-b"
		missedDeletion = "the kill of Temporal missed the deletion of a-b"
	)
	for name, c := range map[string]struct {
		edit func(*observations)
		want string
	}{
		"never injected":      {func(o *observations) { o.RolloutFaults[0].At = time.Time{} }, missedStart},
		"before the request":  {func(o *observations) { o.RolloutFaults[0].At = at(9) }, missedStart},
		"after the rollout":   {func(o *observations) { o.RolloutFaults[1].At = at(31) }, missedMiddle},
		"before the deletion": {func(o *observations) { o.DeletionFaults[0].At = at(49) }, missedDeletion},
		"after the deletion":  {func(o *observations) { o.DeletionFaults[0].At = at(56) }, missedDeletion},
	} {
		o := cleanRun()
		c.edit(&o)
		require.Equal(t, []string{c.want}, o.gaps(), name)
		require.False(t, o.report().Print(new(bytes.Buffer)), name)
	}
}

func TestReport_SummarisesCleanRun(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	require.True(t, cleanRun().report().Print(&out))
	require.Equal(t,
		"pool: rollouts=1 instances=4 duplicates=0 leaks=0 over_surge=0 under_budget=0 unfinished=0 unfilled=0\n",
		out.String())
}

func TestPlan_LimitsMatchBudgets(t *testing.T) {
	t.Parallel()
	for _, r := range plan() {
		require.NoError(t, r.document(oldImage, 3128).Validate(), r.Pool)
		surge, _ := r.Budget.Limits(max(r.From, r.To))
		_, unavailable := r.Budget.Limits(min(r.From, r.To))
		require.Equal(t, max(r.From, r.To)+surge, r.MaxInstances, r.Pool)
		require.Equal(t, min(r.From, r.To)-unavailable, r.MinReady, r.Pool)
	}
}
