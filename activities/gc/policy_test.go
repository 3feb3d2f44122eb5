package gc

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/ownership"
)

type (
	state    = ownership.State
	resource = ownership.Resource
)

var sweepTime = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

func testPolicy() policy {
	return policy{now: sweepTime, Snapshot: ownership.Snapshot{
		Installation: "prod", InstalledAt: sweepTime.Add(-24 * time.Hour), MinAge: ownership.MinAge,
		OpenUIDs: map[string]bool{"alive": true},
	}}
}

func old(uid string) resource {
	return resource{
		ID: "a/b", Kind: ownership.KindInstance, UID: uid, Installation: "prod", Owner: "default/a",
		CreatedAt: sweepTime.Add(-time.Hour),
	}
}

func TestPolicy_KeepsWithoutOwnerLookup(t *testing.T) {
	t.Parallel()
	aged := func(d time.Duration) resource { res := old("u"); res.CreatedAt = sweepTime.Add(-d); return res }
	hour := sweepTime.Add(-time.Hour)
	tests := map[string]struct {
		resource  resource
		reason    string // empty if an owner lookup is needed
		uncertain bool
	}{
		"other installation": {resource{UID: "u", Installation: "test"}, ownership.ReasonForeign, false},
		"no installation":    {resource{UID: "u"}, ownership.ReasonForeign, false},
		"without a UID":      {old(""), ownership.ReasonNoUID, true},
		"9 min 59 s old":     {aged(9*time.Minute + 59*time.Second), ownership.ReasonTooNew, false},
		"10 min old":         {aged(10 * time.Minute), "", false},
		"from the future":    {aged(-time.Hour), ownership.ReasonTooNew, false},
		"unknown age":        {resource{UID: "u", Installation: "prod", Owner: "default/a"}, "", false},
		"owner listed":       {old("alive"), ownership.ReasonListed, false},
		"listed, no owner mark": {
			resource{UID: "alive", Installation: "prod", CreatedAt: hour}, ownership.ReasonListed, false,
		},
		"without an owner":    {resource{UID: "u", Installation: "prod", CreatedAt: hour}, ownership.ReasonNoOwner, true},
		"old, owner unlisted": {old("u"), "", false},
		"listed, unknown age": {resource{UID: "alive", Installation: "prod"}, ownership.ReasonListed, false},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, keep := testPolicy().shouldKeep(tc.resource)
			require.Equal(t, tc.reason != "", keep)
			require.Equal(t, tc.reason, r.Reason)
			require.Equal(t, tc.uncertain, r.Uncertain)
			require.False(t, r.Orphan, "only an owner lookup can prove an orphan")
		})
	}
}

func TestPolicy_DecidesByOwnerState(t *testing.T) {
	t.Parallel()
	ancient, noAge := old("u"), old("u")
	ancient.CreatedAt, noAge.CreatedAt = sweepTime.Add(-48*time.Hour), time.Time{}
	p, noRecord := testPolicy(), testPolicy()
	noRecord.InstalledAt = time.Time{}
	skewed := old("u")
	skewed.CreatedAt = p.InstalledAt.Add(9 * time.Minute)
	unproven := testPolicy()
	unproven.unproven = true
	tests := map[string]struct {
		policy   policy
		resource resource
		owner    state
		reason   string
		orphan   bool
	}{
		"runs with its UID": {
			p, old("u"), state{Found: true, Running: true, UID: "u"}, ownership.ReasonRunning, false,
		},
		"runs with another UID": {
			p, old("u"), state{Found: true, Running: true, UID: "v"}, ownership.ReasonOwnerReplaced, true,
		},
		"UID not published": {p, old("u"), state{Found: true, Running: true}, ownership.ReasonNotPublished, false},
		"closed": {
			p, old("u"), state{Found: true, UID: "u", Ended: true}, ownership.ReasonOwnerClosed, true,
		},
		"name reused, closed": {
			p, old("u"), state{Found: true, UID: "v", Ended: true}, ownership.ReasonOwnerClosed, true,
		},
		"other UID closed":         {p, old("u"), state{Found: true, UID: "v"}, ownership.ReasonOtherClosed, false},
		"closed, unknown age":      {p, noAge, state{Found: true, UID: "u", Ended: true}, ownership.ReasonOwnerClosed, true},
		"missing, after record":    {p, old("u"), state{}, ownership.ReasonOwnerMissing, true},
		"missing, before record":   {p, ancient, state{}, ownership.ReasonAdoptable, false},
		"missing, unknown age":     {p, noAge, state{}, ownership.ReasonAdoptable, false},
		"missing, within the skew": {p, skewed, state{}, ownership.ReasonAdoptable, false},
		"unproven: missing":        {unproven, ancient, state{}, ownership.ReasonAdoptable, true},
		"unproven: other UID":      {unproven, old("u"), state{Found: true, UID: "v"}, ownership.ReasonOtherClosed, true},
		"unproven: unpublished": {
			unproven, old("u"), state{Found: true, Running: true}, ownership.ReasonNotPublished, false,
		},
		"missing, no record": {
			noRecord, old("u"), state{}, ownership.ReasonAdoptable, false,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := tc.policy.decide(tc.resource, tc.owner)
			require.Equal(t, tc.reason, r.Reason)
			require.Equal(t, tc.orphan, r.Orphan)
			require.Equal(t, !tc.orphan && tc.reason != ownership.ReasonRunning, r.Uncertain, "uncertain")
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
		"five of five":      {[]part{{ownership.KindInstance, 5, 5, false}}, ""},
		"six of six":        {[]part{{ownership.KindInstance, 6, 6, false}}, "6 of 6 listed instances"},
		"a tenth":           {[]part{{ownership.KindInstance, 100, 10, false}}, ""},
		"more than a tenth": {[]part{{ownership.KindInstance, 100, 11, false}}, "11 of 100 listed instances"},
		"six leftovers":     {[]part{{"volume", 6, 6, false}}, "6 of 6 listed would"},
		"leftovers in a large fleet": {
			[]part{{ownership.KindInstance, 900, 0, false}, {"volume", 90, 90, false}}, "",
		},
		"leftovers do not raise the limit": {
			[]part{{ownership.KindInstance, 6, 6, false}, {"volume", 1000, 0, false}}, "6 of 6 listed instances",
		},
		"foreign instances do not raise the limit": {
			[]part{{ownership.KindInstance, 6, 6, false}, {ownership.KindInstance, 1000, 0, true}}, "6 of 6 listed instances",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var resources []resource
			var decisions []ownership.Decision
			for _, p := range tc.parts {
				for i := range p.listed {
					r := ownership.Decision{Orphan: i < p.orphans}
					if p.otherInstallation {
						r.Reason = ownership.ReasonForeign
					}
					resources, decisions = append(resources, resource{Kind: p.kind}), append(decisions, r)
				}
			}
			got := checkDeleteLimit(tallyOf(resources, decisions))
			require.Contains(t, got, tc.want)
			require.Equal(t, tc.want == "", got == "")
		})
	}
}
