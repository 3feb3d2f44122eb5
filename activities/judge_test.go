package activities

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var sweepTime = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

func testPolicy() policy {
	return policy{
		installation: "prod", now: sweepTime, birth: sweepTime.Add(-24 * time.Hour), minAge: MinAge,
		living: map[string]bool{"alive": true},
	}
}

func old(uid string) resource {
	return resource{
		ID: "a/b", Kind: kindInstance, UID: uid, Installation: "prod", Owner: "default/a",
		CreatedAt: sweepTime.Add(-time.Hour),
	}
}

func TestPolicy_KeepsWithoutOwnerLookup(t *testing.T) {
	t.Parallel()
	aged := func(d time.Duration) resource { s := old("u"); s.CreatedAt = sweepTime.Add(-d); return s }
	hour := sweepTime.Add(-time.Hour)
	tests := map[string]struct {
		resource  resource
		why       string // empty if an owner lookup is needed
		uncertain bool
	}{
		"other installation":    {resource{UID: "u", Installation: "test"}, whyForeign, false},
		"no installation":       {resource{UID: "u"}, whyForeign, false},
		"without a UID":         {old(""), WhyNoUID, true},
		"9 min 59 s old":        {aged(9*time.Minute + 59*time.Second), whyYoung, false},
		"10 min old":            {aged(10 * time.Minute), "", false},
		"from the future":       {aged(-time.Hour), whyYoung, false},
		"unknown age":           {resource{UID: "u", Installation: "prod", Owner: "default/a"}, "", false},
		"owner listed":          {old("alive"), whyListed, false},
		"listed, no owner mark": {resource{UID: "alive", Installation: "prod", CreatedAt: hour}, whyListed, false},
		"without an owner":      {resource{UID: "u", Installation: "prod", CreatedAt: hour}, WhyNoOwner, true},
		"old, owner unlisted":   {old("u"), "", false},
		"listed, unknown age":   {resource{UID: "alive", Installation: "prod"}, whyListed, false},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, keep := testPolicy().shouldKeep(tc.resource)
			require.Equal(t, tc.why != "", keep)
			require.Equal(t, tc.why, r.Reason)
			require.Equal(t, tc.uncertain, r.Uncertain)
			require.False(t, r.Orphan, "only an owner lookup can prove an orphan")
		})
	}
}

func TestPolicy_DecidesByOwnerState(t *testing.T) {
	t.Parallel()
	ancient, noAge := old("u"), old("u")
	ancient.CreatedAt, noAge.CreatedAt = sweepTime.Add(-48*time.Hour), time.Time{}
	b, noRecord := testPolicy(), testPolicy()
	noRecord.birth = time.Time{}
	skewed := old("u")
	skewed.CreatedAt = b.birth.Add(9 * time.Minute)
	unproven := testPolicy()
	unproven.unproven = true
	tests := map[string]struct {
		policy   policy
		resource resource
		owner    OwnerState
		why      string
		orphan   bool
	}{
		"runs with its UID":        {b, old("u"), OwnerState{Found: true, Running: true, UID: "u"}, whyRuns, false},
		"runs with another UID":    {b, old("u"), OwnerState{Found: true, Running: true, UID: "v"}, WhyOwnerReplaced, true},
		"UID not published":        {b, old("u"), OwnerState{Found: true, Running: true}, WhyNotPublished, false},
		"closed":                   {b, old("u"), OwnerState{Found: true, UID: "u", Ended: true}, WhyOwnerClosed, true},
		"name reused, closed":      {b, old("u"), OwnerState{Found: true, UID: "v", Ended: true}, WhyOwnerClosed, true},
		"other UID closed":         {b, old("u"), OwnerState{Found: true, UID: "v"}, WhyOtherClosed, false},
		"closed, unknown age":      {b, noAge, OwnerState{Found: true, UID: "u", Ended: true}, WhyOwnerClosed, true},
		"missing, after record":    {b, old("u"), OwnerState{}, WhyOwnerMissing, true},
		"missing, before record":   {b, ancient, OwnerState{}, WhyAdoptable, false},
		"missing, unknown age":     {b, noAge, OwnerState{}, WhyAdoptable, false},
		"missing, within the skew": {b, skewed, OwnerState{}, WhyAdoptable, false},
		"unproven: missing":        {unproven, ancient, OwnerState{}, WhyAdoptable, true},
		"unproven: other UID":      {unproven, old("u"), OwnerState{Found: true, UID: "v"}, WhyOtherClosed, true},
		"unproven: unpublished":    {unproven, old("u"), OwnerState{Found: true, Running: true}, WhyNotPublished, false},
		"missing, no record": {
			noRecord, old("u"), OwnerState{}, WhyAdoptable, false,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := tc.policy.decide(tc.resource, tc.owner)
			require.Equal(t, tc.why, r.Reason)
			require.Equal(t, tc.orphan, r.Orphan)
			require.Equal(t, !tc.orphan && tc.why != whyRuns, r.Uncertain, "uncertain")
			require.Equal(t, r.Orphan || r.Uncertain, r.Detail != "")
		})
	}
}

func TestDeleteLimit_ScalesWithFleet(t *testing.T) {
	t.Parallel()
	for listed, want := range map[int]int{0: 5, 3: 5, 50: 5, 59: 5, 60: 6, 1000: 100} {
		require.Equal(t, want, deleteLimit(listed), "%d", listed)
	}
}

func TestCheckDeleteLimit_RefusesMassDeletion(t *testing.T) {
	t.Parallel()
	type part struct {
		kind              string
		listed, orphans   int
		otherInstallation bool
	}
	for name, tc := range map[string]struct {
		parts []part
		want  string // substring of the message
	}{
		"nothing":           {nil, ""},
		"five of five":      {[]part{{kindInstance, 5, 5, false}}, ""},
		"six of six":        {[]part{{kindInstance, 6, 6, false}}, "6 of 6 listed instances"},
		"a tenth":           {[]part{{kindInstance, 100, 10, false}}, ""},
		"more than a tenth": {[]part{{kindInstance, 100, 11, false}}, "11 of 100 listed instances"},
		"six leftovers":     {[]part{{"volume", 6, 6, false}}, "6 of 6 listed would"},
		"leftovers in a large fleet": {
			[]part{{kindInstance, 900, 0, false}, {"volume", 90, 90, false}}, "",
		},
		"leftovers do not raise the limit": {
			[]part{{kindInstance, 6, 6, false}, {"volume", 1000, 0, false}}, "6 of 6 listed instances",
		},
		"foreign instances do not raise the limit": {
			[]part{{kindInstance, 6, 6, false}, {kindInstance, 1000, 0, true}}, "6 of 6 listed instances",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var resources []resource
			var decisions []decision
			for _, p := range tc.parts {
				for i := range p.listed {
					r := decision{Orphan: i < p.orphans}
					if p.otherInstallation {
						r.Reason = whyForeign
					}
					resources, decisions = append(resources, resource{Kind: p.kind}), append(decisions, r)
				}
			}
			got := checkDeleteLimit(resources, decisions)
			require.Contains(t, got, tc.want)
			require.Equal(t, tc.want == "", got == "")
		})
	}
}

func TestTake_ReturnsPrefixThatFits(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		budget Budget
		want   int
	}{
		{Budget{Lines: 9, Bytes: 99}, 3},
		{Budget{Lines: 2, Bytes: 99}, 2},
		{Budget{Lines: 9, Bytes: 10}, 2},
		{Budget{}, 0},
	} {
		require.Len(t, Take(&tc.budget, []string{"aa", "bb", "cc"}), tc.want) // four bytes and a comma each
	}
	b := Budget{Lines: 9, Bytes: 6}
	require.Len(t, Take(&b, []string{"aa", "bb"}), 1)
	require.Empty(t, Take(&b, []string{""}), "the budget is exhausted after the first dropped item")
}

func TestSummarizeOmitted_CountsOverflow(t *testing.T) {
	t.Parallel()
	require.Nil(t, someOf(nil))
	got := someOf(make([]string, 60))
	require.Len(t, got, 51)
	require.Equal(t, "and 10 more", got[50])
}
