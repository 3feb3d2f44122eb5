package activities

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// Modifiers for the default candidate.
func noAge(c *candidate)     { c.instance.CreatedAt = time.Time{} }
func foreign(c *candidate)   { c.instance.Installation = "x" }
func noUID(c *candidate)     { c.instance.UID = "" }
func noOwner(c *candidate)   { c.instance.Owner = "" }
func badOwner(c *candidate)  { c.instance.Owner = "A/b" }
func visible(c *candidate)   { c.instance.UID = "living" }
func deleting(c *candidate)  { c.instance.Deleting = true }
func badMarks(c *candidate)  { c.marksErr = errors.New("spec mark") }
func contested(c *candidate) { c.conflict = "another" }

func TestDecide_UsesMarksAndOwnerState(t *testing.T) {
	t.Parallel()
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	young := func(c *candidate) { c.instance.CreatedAt = noon }
	none, starting := OwnerState{}, OwnerState{Found: true, Running: true}
	running, other := OwnerState{Found: true, Running: true, UID: "u"}, OwnerState{Found: true, Running: true, UID: "v"}
	ended, otherEnded := OwnerState{Found: true, UID: "u", Ended: true}, OwnerState{Found: true, UID: "v"}
	for name, tc := range map[string]struct {
		change    func(*candidate)
		owner     OwnerState
		lookupErr error
		orphans   bool
		want      outcome
		why       string
	}{
		"older than the database":    {nil, none, nil, false, outcomeAdopt, WhyAdoptable},
		"unknown age":                {noAge, none, nil, false, outcomeAdopt, WhyAdoptable},
		"newer than the database":    {young, none, nil, false, outcomeOrphan, WhyOwnerMissing},
		"newer, with orphans":        {young, none, nil, true, outcomeAdopt, WhyOwnerMissing},
		"other installation":         {foreign, none, nil, true, outcomeForeign, whyForeign},
		"no UID":                     {noUID, none, nil, true, outcomeSkipped, WhyNoUID},
		"no owner":                   {noOwner, none, nil, true, outcomeSkipped, WhyNoOwner},
		"invalid owner":              {badOwner, none, nil, true, outcomeSkipped, WhyUnreadable},
		"owner in Visibility":        {visible, none, nil, true, outcomeOwned, whyListed},
		"owner running":              {nil, running, nil, true, outcomeOwned, whyRuns},
		"owner running, deleting":    {deleting, running, nil, true, outcomeOwned, whyRuns},
		"owner has no UID yet":       {nil, starting, nil, true, outcomeSkipped, WhyNotPublished},
		"owner has another UID":      {nil, other, nil, true, outcomeOrphan, WhyOwnerReplaced},
		"owner closed":               {nil, ended, nil, false, outcomeOrphan, WhyOwnerClosed},
		"owner closed, with orphans": {nil, ended, nil, true, outcomeAdopt, WhyOwnerClosed},
		"other UID closed":           {nil, otherEnded, nil, false, outcomeOrphan, WhyOtherClosed},
		"other closed, with orphans": {nil, otherEnded, nil, true, outcomeAdopt, WhyOtherClosed},
		"lookup fails":               {nil, none, errors.New("refused"), true, outcomeSkipped, WhyNotAsked},
		"being deleted":              {deleting, none, nil, true, outcomeDeleting, WhyBeingDeleted},
		"unreadable spec":            {badMarks, none, nil, true, outcomeSkipped, WhyUnreadable},
		"conflict":                   {contested, none, nil, true, outcomeSkipped, WhyContested},
		"orphan with conflict":       {contested, ended, nil, true, outcomeSkipped, WhyContested},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := policy{
				installation: "dev", now: noon, birth: noon.Add(-time.Hour), minAge: MinAge,
				living: map[string]bool{"living": true},
			}
			c := candidate{instance: providers.Instance{
				ID: "a/b", UID: "u", Owner: "default/a", Installation: "dev", CreatedAt: noon.Add(-24 * time.Hour),
			}}
			if tc.change != nil {
				tc.change(&c)
			}
			got, decided := b.decideFromMarks(c)
			if !decided {
				got = b.decideFromOwner(c, tc.owner, tc.lookupErr, tc.orphans)
			}
			require.Equal(t, tc.want, got.outcome)
			require.Equal(t, tc.why, got.reason)
			if got.outcome == outcomeSkipped || got.outcome == outcomeDeleting {
				require.NotEmpty(t, got.detail)
			}
		})
	}
}

func TestConflict_DetectsSharedOwnerOrUID(t *testing.T) {
	t.Parallel()
	inst := func(uid, owner string) providers.Instance {
		return providers.Instance{UID: uid, Owner: owner, Installation: "dev"}
	}
	deleting, foreign := inst("u", "default/a"), inst("u", "default/a")
	deleting.Deleting, foreign.Installation = true, "another"
	for name, tc := range map[string]struct {
		others    []providers.Instance
		contested []string
		want      bool
	}{
		"alone":                      {nil, nil, false},
		"unrelated":                  {[]providers.Instance{inst("v", "default/b")}, nil, false},
		"same owner":                 {[]providers.Instance{inst("v", "default/a")}, nil, true},
		"same UID":                   {[]providers.Instance{inst("u", "default/b")}, nil, true},
		"two without marks":          {[]providers.Instance{inst("", ""), inst("", "")}, nil, false},
		"duplicate is deleting":      {[]providers.Instance{deleting}, nil, false},
		"duplicate is foreign":       {[]providers.Instance{foreign}, nil, false},
		"same owner, other provider": {nil, claimKeys(inst("", "default/a")), true},
		"same UID, other provider":   {nil, claimKeys(inst("u", "")), true},
		"unrelated, other provider":  {nil, claimKeys(inst("v", "default/b")), false},
		"owner and UID swapped":      {[]providers.Instance{inst("default/a", "u")}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			subject := inst("u", "default/a")
			claims := countClaims(append(tc.others, subject), "dev", tc.contested)
			require.Equal(t, tc.want, describeConflict(subject, claims) != "")
		})
	}
}
