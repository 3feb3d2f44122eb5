package pool

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/members"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/planner"
)

func TestRun_SummariesSayWhichMembersAndWhy(t *testing.T) {
	f := newFixture(t, 1)
	f.at(time.Minute, func() { f.send(UpdateRotate, RotateInput{}) })
	f.runAndDelete(time.Hour)

	first := f.changes[0].Create[0].Name
	second := f.changes[1].Create[0].Name
	require.Subset(t, f.summaries, []string{
		"plan: the Pool is new",
		"create " + first + " (to reach a size of 1)",
		"plan: " + first + " now ready",
		"poll the members (1 ready, 1 wanted)",
		"plan: rotate request",
		"create " + second + " (replacement: rotate request)",
		"delete " + first + " (rotate request)",
		"plan: " + first + " gone",
		"delete " + second + " (the Pool is being deleted)",
	})
}

func TestChangeSummary_GivesUpNamesBeforeReasons(t *testing.T) {
	t.Parallel()
	change := func(pool string) (in members.ChangeInput) {
		for n := range planner.MaxBatch {
			in.Create = append(in.Create, planner.Assignment{Name: fmt.Sprint(pool, "-", n)})
		}
		in.Delete = []members.Removal{{Name: pool + "-old", Cause: planner.CauseAge}}
		return in
	}
	require.Equal(t, "create shop-0, shop-1, shop-2 and 247 more (why); delete shop-old (maxAge)",
		changeSummary(change("shop"), "why"))
	require.Equal(t, "create 250 members (why); delete 1 member (maxAge)",
		changeSummary(change(strings.Repeat("x", 56)), "why"))
	require.Len(t, changeSummary(change("shop"), strings.Repeat("why", 100)), maxSummary)
}

func TestPlanSummary_SaysWhatHasChanged(t *testing.T) {
	t.Parallel()
	state := &State{Planner: planner.State{
		Members: []planner.Member{{Observation: planner.Observation{Name: "a", State: planner.Ready}}},
		Bans:    planner.BanState{Digest: new(planner.BanList).Digest()},
	}}
	report := func(o planner.Observation) planner.Changes {
		o.Name = "a"
		return planner.Changes{Reports: []planner.Report{{Observation: o}}}
	}
	bans := new(planner.BanList)
	bans.Add("shop.test", "192.0.2.1", 1)
	overQuota := planner.Observation{State: planner.Failing, Problem: v1.ReasonQuotaExceeded}
	for want, seen := range map[string]members.WatchResult{
		"a now failing (QuotaExceeded)": {Changes: report(overQuota)},
		"a now retiring":                {Changes: report(planner.Observation{State: planner.Ready, Retiring: true})},
		"a got an address":              {Changes: report(planner.Observation{State: planner.Ready, Exit: "192.0.2.1"})},
		"a, b gone; the bans changed":   {Changes: planner.Changes{Gone: []string{"a", "b"}, Bans: bans}},
		"Visibility is down":            {Changes: planner.Changes{ListingDown: true}},
		"a secret changed":              {Secrets: members.Secrets{Login: "digest"}},
		"a secret is unreadable":        {Secrets: members.Secrets{Error: "no such file"}},

		"check times such as minReady and maxAge": {Changes: planner.Changes{Bans: new(planner.BanList)}},
	} {
		require.Equal(t, "plan: "+want, planSummary(state, "", seen))
	}
}
