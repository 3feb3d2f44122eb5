package feedback

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	feedbackact "github.com/egressfleet/egressfleet/activities/feedback"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

var (
	epoch  = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	policy = feedbackmsg.Policy{
		BanFor: time.Hour, Window: 15 * time.Minute, Replace: 3, Hold: 4, HoldFor: 5 * time.Minute, Budget: 2, Floor: 80,
	}
)

func reported(name string) feedbackact.ReportedInstance {
	return feedbackact.ReportedInstance{
		Provider: "gcp", Namespace: "default", Name: name, UID: "uid-" + name, CreatedAt: epoch,
	}
}

func TestDecide_EnforcesBudgetAndFloor(t *testing.T) {
	t.Parallel()
	const hold, replace = feedbackact.ActionHold, feedbackact.ActionReplace
	plenty := feedbackact.Counts{Total: 10, Usable: 10}
	for name, c := range map[string]struct {
		do      string
		limits  constraints
		refused string
	}{
		"replace":              {replace, constraints{Counts: plenty, Usable: true}, ""},
		"hold":                 {hold, constraints{Counts: plenty, Usable: true}, ""},
		"last of the budget":   {replace, constraints{Spent: 1, Counts: plenty, Usable: true}, ""},
		"no budget to replace": {replace, constraints{Spent: 2, Counts: plenty, Usable: true}, "budget"},
		"no budget to hold":    {hold, constraints{Spent: 2, Counts: plenty, Usable: true}, "budget"},
		"instance gone":        {replace, constraints{Counts: plenty}, "gone"},
		"gone, no budget":      {replace, constraints{Spent: 2, Counts: plenty}, "gone"},
		"reaches the floor":    {hold, constraints{Counts: counts(10, 9), Usable: true}, ""},
		"below the floor":      {hold, constraints{Counts: counts(10, 8), Usable: true}, "floor"},
		"floor rounds up":      {hold, constraints{Counts: counts(11, 9), Usable: true}, "floor"},
		"four proxies":         {replace, constraints{Counts: counts(4, 4), Usable: true}, "floor"},
		"five proxies":         {replace, constraints{Counts: counts(5, 5), Usable: true}, ""},
		"single proxy":         {replace, constraints{Counts: counts(1, 1), Usable: true}, "floor"},
		"unknown provider":     {replace, constraints{Usable: true}, "floor"},
		"floor 0 keeps one":    {replace, constraints{Counts: counts(2, 1), Usable: true}, "floor"},
		"mostly unhealthy":     {hold, constraints{Counts: counts(10, 2), Usable: true}, "floor"},
		"floor 100":            {hold, constraints{Counts: plenty, Usable: true}, "floor"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.limits.Policy = policy
			switch name {
			case "floor 0 keeps one":
				c.limits.Policy.Floor = 0
			case "floor 100":
				c.limits.Policy.Floor = 100
			}
			v := decide(candidate{reported("a"), c.do, 3}, c.limits)
			require.Equal(t, c.refused, v.Refused)
			require.Equal(t, c.do, v.Action)
			require.Equal(t, c.refused == "", v.Reason != "")
			if c.refused == "" && c.do == hold {
				require.Equal(t, v1.Duration("5m0s"), v.For)
			}
		})
	}
}

func counts(total, usable int) feedbackact.Counts {
	return feedbackact.Counts{Total: total, Usable: usable}
}

func report(name, domain string, kind v1.ReportKind, at time.Time) feedbackmsg.Report {
	a := reported(name)
	return feedbackmsg.Report{
		Provider: a.Provider, Namespace: a.Namespace, Name: name, UID: a.UID, CreatedAt: a.CreatedAt,
		EgressIP: "203.0.113.7", Domain: domain, Kind: kind, At: at,
	}
}

// reportsFor returns one report for each of n domains.
func reportsFor(n int, name string, kind v1.ReportKind, at time.Time) (all []feedbackmsg.Report) {
	for i := range n {
		all = append(all, report(name, fmt.Sprintf("site-%d.example", i), kind, at))
	}
	return all
}

func stateWith(now time.Time, reports ...feedbackmsg.Report) *State {
	s := &State{}
	s.applyAndPrune(now, feedbackmsg.Batch{Policy: policy, Reports: reports})
	return s
}

func names(all []candidate) (names []string) {
	for _, s := range all {
		names = append(names, s.Action+" "+s.Name)
	}
	return names
}

func TestCandidates_AppliesThresholds(t *testing.T) {
	t.Parallel()
	const replace, hold = "replace a", "hold a"
	bans := func(n int, name string) []feedbackmsg.Report { return reportsFor(n, name, v1.ReportBanned, epoch) }
	slow := func(n int, name string) []feedbackmsg.Report { return reportsFor(n, name, v1.ReportSlow, epoch) }
	one := func(kind v1.ReportKind) []feedbackmsg.Report {
		return []feedbackmsg.Report{report("a", "x.example", kind, epoch)}
	}
	concat := slices.Concat[[]feedbackmsg.Report]
	again := reportsFor(2, "a", v1.ReportBanned, epoch.Add(time.Second))
	ahead := reportsFor(3, "a", v1.ReportBanned, epoch.Add(time.Hour))
	end := policy.Window
	for name, c := range map[string]struct {
		reports []feedbackmsg.Report
		after   time.Duration
		want    []string
	}{
		"below the ban threshold":        {bans(2, "a"), 0, nil},
		"the same domain counts once":    {concat(bans(2, "a"), again), 0, nil},
		"captchas count as bans":         {concat(bans(2, "a"), one(v1.ReportCaptcha)), 0, []string{replace}},
		"at the ban threshold":           {bans(3, "a"), 0, []string{replace}},
		"below the slow threshold":       {slow(3, "a"), 0, nil},
		"timeouts and slowness add up":   {concat(slow(3, "a"), one(v1.ReportTimeout)), 0, []string{hold}},
		"bans and slowness are separate": {concat(bans(2, "a"), slow(3, "a")), 0, nil},
		"outside the window":             {bans(3, "a"), end + time.Second, nil},
		"at the edge of the window":      {bans(3, "a"), end, []string{replace}},
		"a replacement before a hold":    {concat(slow(9, "a"), bans(3, "b")), 0, []string{"replace b", hold}},
		"the worst first":                {concat(bans(3, "a"), bans(5, "b")), 0, []string{"replace b", replace}},
		"future timestamp":               {ahead, end + time.Second, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, names(stateWith(epoch, c.reports...).candidates(epoch.Add(c.after))))
		})
	}
}

func TestCandidates_HonoursCooldown(t *testing.T) {
	t.Parallel()
	for after, want := range map[time.Duration]int{cooldown - time.Second: 0, cooldown: 1} {
		require.Len(t, stateAfterAction(epoch, epoch.Add(after)).candidates(epoch.Add(after)), want, after)
	}
}

func TestCandidates_ZeroThresholdDisablesAction(t *testing.T) {
	t.Parallel()
	require.Empty(t, stateWithoutThresholds().candidates(epoch))
}

// stateAfterAction returns a state in which a proxy was acted on and later reported again.
func stateAfterAction(at, later time.Time) *State {
	s := stateWith(later, reportsFor(3, "a", v1.ReportBanned, later)...)
	s.Actions = []TakenAction{{"gcp", "default/a", at}}
	return s
}

func stateWithoutThresholds() *State {
	p := policy
	p.Replace, p.Hold = 0, 0
	s := &State{}
	s.applyAndPrune(epoch,
		feedbackmsg.Batch{
			Policy: p, Reports: append(reportsFor(9, "a", "banned", epoch), reportsFor(9, "a", "slow", epoch)...),
		})
	return s
}

func TestDecideAll_LimitsMassReports(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ total, budget, done int }{
		"limited by floor":  {10, 60, 2},
		"limited by budget": {100, 6, 6},
		"five proxies":      {5, 60, 1},
		"four proxies":      {4, 60, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &State{}
			p := policy
			p.Budget = c.budget
			capacity := feedbackact.Capacity{Providers: map[string]feedbackact.Counts{"gcp": counts(c.total, c.total)}}
			for i := range c.total {
				name := fmt.Sprintf("p%02d", i)
				s.applyAndPrune(epoch, feedbackmsg.Batch{Policy: p, Reports: reportsFor(3, name, v1.ReportBanned, epoch)})
				capacity.StillUsable = append(capacity.StillUsable, "default/"+name)
			}
			done := 0
			for range 5 { // repeated evaluations must not allow more
				for _, v := range s.decideAll(epoch, s.candidates(epoch), capacity) {
					if v.Refused == "" {
						done++
					}
				}
			}
			require.Equal(t, c.done, done)
			require.Len(t, s.recentlyActedOn(epoch), c.done)
		})
	}
}

func TestDecideAll_ReportsRefusalOnceAndDropsGoneInstance(t *testing.T) {
	t.Parallel()
	s := stateWith(epoch, reportsFor(3, "a", v1.ReportBanned, epoch)...)
	capacity := feedbackact.Capacity{
		Providers: map[string]feedbackact.Counts{"gcp": counts(1, 1)}, StillUsable: []string{"default/a"},
	}
	decisions := s.decideAll(epoch, s.candidates(epoch), capacity)
	require.Len(t, decisions, 1)
	require.Equal(t, "floor", decisions[0].Refused)
	require.Empty(t, s.decideAll(epoch, s.candidates(epoch), capacity))
	require.Empty(t, s.Actions)
	capacity.StillUsable = nil
	require.Empty(t, s.decideAll(epoch, s.candidates(epoch), capacity))
	require.Empty(t, s.Reports)
	require.NotEmpty(t, s.Bans, "bans outlive the instance")
}

func TestState_IgnoresReportOfPreviousInstance(t *testing.T) {
	t.Parallel()
	s := stateWith(epoch, reportsFor(2, "a", v1.ReportBanned, epoch)...)
	newer := report("a", "new.example", v1.ReportBanned, epoch)
	newer.CreatedAt = epoch.Add(time.Minute)
	late := report("a", "late.example", v1.ReportBanned, epoch)
	s.applyAndPrune(epoch, feedbackmsg.Batch{Policy: policy, Reports: []feedbackmsg.Report{newer, late}})
	require.Len(t, s.Reports["default/a"].Bans, 1)
	require.True(t, s.Reports["default/a"].CreatedAt.Equal(newer.CreatedAt))
}

func TestState_ExpiresBansAndBumpsRevision(t *testing.T) {
	t.Parallel()
	ban := report("a", "example.com", v1.ReportBanned, epoch)
	s := stateWith(epoch, ban, report("a", "slow.example", v1.ReportSlow, epoch))
	until := epoch.Add(time.Hour).Unix()
	require.Equal(t, map[string]map[string]int64{"example.com": {"203.0.113.7": until}}, s.Bans)
	previous := s.Revision
	s.applyAndPrune(epoch, feedbackmsg.Batch{Policy: policy, Reports: []feedbackmsg.Report{ban}})
	require.Equal(t, previous, s.Revision, "a duplicate report changes nothing")
	ban.At = epoch.Add(time.Minute)
	s.applyAndPrune(ban.At, feedbackmsg.Batch{Policy: policy, Reports: []feedbackmsg.Report{ban}})
	require.Equal(t, until+60, s.Bans["example.com"]["203.0.113.7"])
	require.Greater(t, s.Revision, previous)
	previous = s.Revision
	s.applyAndPrune(epoch.Add(time.Hour+time.Minute), feedbackmsg.Batch{Policy: policy})
	require.Empty(t, s.Bans)
	require.Empty(t, s.Reports)
	require.Greater(t, s.Revision, previous)
}

func TestState_FitsInOnePayload(t *testing.T) {
	t.Parallel()
	s := &State{}
	now := epoch
	for i := range 60 {
		var b feedbackmsg.Batch
		b.Policy = policy
		for j := range feedbackmsg.MaxBatch {
			site := fmt.Sprintf("%d-%d.%s.example", i, j, strings.Repeat("x", 60))
			r := report(fmt.Sprintf("%063d", i*feedbackmsg.MaxBatch+j), site, v1.ReportBanned, now)
			r.Namespace, r.UID = strings.Repeat("n", 63), strings.Repeat("u", 36)
			r.EgressIP = fmt.Sprintf("2001:db8:1111:2222:3333:4444:%x:%x", i, j)
			b.Reports = append(b.Reports, r)
		}
		raw, err := json.Marshal(b)
		require.NoError(t, err)
		require.Less(t, len(raw), 200<<10)
		now = now.Add(time.Second)
		s.applyAndPrune(now, b)
	}
	for i := range 3 * maxActions {
		s.Actions = append(s.Actions, TakenAction{"gcp", fmt.Sprintf("default/%d", i), now})
	}
	s.applyAndPrune(now, feedbackmsg.Batch{Policy: policy})
	raw, err := json.Marshal(s)
	require.NoError(t, err)
	require.Less(t, len(raw), 200<<10)
	require.Positive(t, s.Dropped)
	require.Contains(t, s.Bans, "59-0."+strings.Repeat("x", 60)+".example", "the newest bans are kept")
	require.NotContains(t, s.Bans, "0-0."+strings.Repeat("x", 60)+".example")
	require.Len(t, s.Actions, maxActions)
}

func TestPolicy_ClampsValues(t *testing.T) {
	t.Parallel()
	require.Equal(t, policy, clamped(policy))
	got := clamped(feedbackmsg.Policy{BanFor: 9999 * time.Hour, Replace: 9999, Hold: -1, Budget: 9999, Floor: 101})
	require.Equal(t, feedbackmsg.Policy{
		BanFor: MaxBan, Window: time.Minute, Replace: MaxThreshold, HoldFor: time.Minute, Budget: MaxBudget, Floor: 100,
	}, got)
}

func TestDecideAll_DefersReplacementsWithoutASlot(t *testing.T) {
	t.Parallel()
	s := stateWith(epoch,
		append(reportsFor(3, "a", v1.ReportBanned, epoch), reportsFor(3, "b", v1.ReportBanned, epoch)...)...)
	capacity := feedbackact.Capacity{
		Providers: map[string]feedbackact.Counts{"gcp": counts(50, 50)}, StillUsable: []string{"default/a", "default/b"},
		Slots: map[string]int{"gcp": 1},
	}
	decisions := s.decideAll(epoch, s.candidates(epoch), capacity)
	require.Empty(t, decisions[0].Refused)
	require.Equal(t, feedbackact.RefusedDisruption, decisions[1].Refused)
	require.Len(t, s.Actions, 1, "a deferral does not spend feedback.budget")

	capacity.Slots["gcp"] = 1
	decisions = s.decideAll(epoch, s.candidates(epoch), capacity)
	require.Equal(t, "b", decisions[0].Name)
	require.Empty(t, decisions[0].Refused)

	full := constraints{Policy: policy, Counts: counts(50, 50), Usable: true, NoSlot: true}
	require.Empty(t, decide(candidate{Action: feedbackact.ActionHold}, full).Refused, "a hold needs no slot")
}

// Three members of one Pool are slow. Their provider has many other proxies.
func TestDecideAll_HoldsMembersWithinTheirPoolsBudget(t *testing.T) {
	t.Parallel()
	keys := []string{"default/shop-a", "default/shop-b", "default/shop-c"}
	for name, tc := range map[string]struct {
		pools    []feedbackact.PoolCapacity
		olderRun bool
		held     int
	}{
		"two to spare":  {pools: []feedbackact.PoolCapacity{{Holds: 9}, {Members: keys, Holds: 2}}, held: 2},
		"none to spare": {pools: []feedbackact.PoolCapacity{{Members: keys}}},
		"unknown pool":  {},
		"older run":     {olderRun: true, held: 3},
	} {
		s := &State{
			Policy: feedbackmsg.Policy{Budget: 6, Floor: 80}, Reports: map[string]InstanceReports{},
			unbudgetedHolds: tc.olderRun,
		}
		var candidates []candidate
		for _, name := range []string{"shop-a", "shop-b", "shop-c"} {
			member := feedbackact.ReportedInstance{Provider: "gcp", Namespace: "default", Name: name}
			candidates = append(candidates, candidate{member, feedbackact.ActionHold, 5})
		}
		decisions := s.decideAll(epoch, candidates, feedbackact.Capacity{
			Providers:   map[string]feedbackact.Counts{"gcp": {Total: 50, Usable: 50}},
			StillUsable: keys, Members: keys, Pools: tc.pools,
		})
		require.Len(t, s.Actions, tc.held, name)
		for _, d := range decisions[tc.held:] {
			require.Equal(t, feedbackact.RefusedPool, d.Refused, name)
		}
	}
}

func (s *State) applyAndPrune(now time.Time, b feedbackmsg.Batch) {
	s.apply(now, b)
	s.prune(now)
}
